import assert from "node:assert/strict";
import { type Account, addressAccount, NO_ACCOUNT, Pool } from "../../src/base/mod.ts";
import { withReserve } from "../../src/base/pool.ts";
import { fc } from "../support/property.ts";

/** Takes `amount` until that is refused, and returns what the account holds then. */
function takeAll(pool: Pool, account: Account, amount = 1): number {
  while (pool.take(account, amount));
  return pool.heldBy(account);
}

function poolOf(holdings: Iterable<readonly [Account, number]>): Pool {
  const pool = new Pool("watches", 1_000);
  for (const [account, amount] of holdings) pool.add(account, amount);
  return pool;
}

Deno.test("Pool gives a lone account its limit, and each further one half of what is left", () => {
  const pool = new Pool("watches", 256);
  assert.deepEqual(["a", "b", "c", "d"].map((name) => takeAll(pool, name)), [256, 31, 14, 7]);
  assert.deepEqual([pool.used, pool.refusals], [308, 4]);
});

Deno.test("Pool forgets an account that has given everything back, and takes no more", () => {
  const pool = poolOf([["a", 2], ["b", 1], ["a", -2]]);
  assert.deepEqual([[...pool.holdings], pool.used], [[["b", 1]], 1]);
  assert.throws(() => pool.add("b", -2), /gives back only what it holds/);
});

const greedy = fc.array(
  fc.record({ isStranger: fc.boolean(), amount: fc.integer({ min: 1, max: 40 }) }),
  {
    maxLength: 200,
    size: "max",
  },
);

Deno.test("Pool stays within its reserve, and has room for a newcomer of a higher rank", async () => {
  await fc.assert(fc.property(fc.integer({ min: 128, max: 2_000 }), greedy, (max, accounts) => {
    const pool = new Pool("watches", max);
    let hasOnlyStrangers = true;
    for (const [id, { isStranger, amount }] of accounts.entries()) {
      takeAll(pool, isStranger ? addressAccount(`${id}`) : `${id}`, amount);
      hasOnlyStrangers &&= isStranger;
      assert.ok(pool.used <= withReserve(max));
      assert.ok(pool.fits("newcomer", 1, { isAdmin: !hasOnlyStrangers }));
    }
  }));
});

Deno.test("Pool has room for a named newcomer after any number of strangers", () => {
  const pool = new Pool("watches", 128);
  for (let id = 0; id < 1_000; id++) pool.take(addressAccount(`${id}`), 1);
  assert.equal(takeAll(pool, "newcomer"), 3);
});

Deno.test("Pool has room for a newcomer of the same rank until halving has used up the reserve", async () => {
  await fc.assert(fc.property(fc.integer({ min: 7, max: 13 }), fc.boolean(), (bits, isStranger) => {
    const pool = new Pool("watches", 2 ** bits);
    for (let id = 0; id < bits - 2; id++) {
      assert.ok(takeAll(pool, isStranger ? addressAccount(`${id}`) : `${id}`) > 0);
    }
  }));
});

Deno.test("Pool finds the same largest account in whatever order the accounts came", async () => {
  const account = fc.string({ maxLength: 2 }).chain((name) =>
    fc.constantFrom(name, addressAccount(name))
  );
  const holdings = fc.uniqueArray(fc.tuple(account, fc.integer({ min: 1, max: 3 })), {
    selector: ([name]) => name,
  });
  await fc.assert(fc.property(holdings, (all) => {
    assert.equal(poolOf(all).largest(), poolOf(all.toReversed()).largest());
  }));
});

Deno.test("Pool counts strangers together when it looks for the largest", () => {
  const strangers = [[addressAccount("x"), 2], [addressAccount("y"), 3]] as const;
  assert.equal(poolOf([...strangers, ["ann", 50]]).largest(), addressAccount("y"));
  assert.equal(poolOf([...strangers, ["ann", 500], ["bob", 400]]).largest(), "ann");
  assert.equal(poolOf([]).largest(), undefined);
});

Deno.test("Pool names itself and the share in a refusal", () => {
  const pool = poolOf([["ann", 7], [addressAccount("::1"), 2]]);
  assert.deepEqual(
    ["ann", addressAccount("::1"), NO_ACCOUNT].map((one) => pool.shortageFor(one)),
    ["ann has 7", "the address ::1 has 2", "this caller has 0"]
      .map((share) => `The pool "watches" is short: ${share} of its 1000 watches.`),
  );
});
