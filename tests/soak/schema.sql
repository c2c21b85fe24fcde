-- SPDX-License-Identifier: BSD-3-Clause
-- Each account's balance is the sum of its payments.
create extension amcheck;
create table accounts (id int primary key, balance bigint, filler char(200));
insert into accounts select id, 0, '' from generate_series(0, 9999) id;

-- The ID is random, because a sequence would repeat the numbers of lost commits.
create table payments (id uuid primary key, account int, amount int);

create function pay(payee int, amount int) returns uuid language sql as $$
    update accounts set balance = balance + amount where id = payee;
    insert into payments values (gen_random_uuid(), payee, amount) returning id;
$$;

create view wrong_balances as
    select id from accounts
    full join (select account as id, sum(amount) from payments group by account) paid using (id)
    where balance is distinct from coalesce(paid.sum, 0);
