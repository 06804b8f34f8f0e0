// A semaphore counted in bytes: `enter` tries to acquire, `wait` queues, and `leave` releases.

import { describe, expect, test } from "vitest";
import { ByteBudget } from "../../../../src/core/limits/byte-budget.ts";

/** A budget of 10 bytes, and the names of the waiters that it has admitted. */
function budgetOfTen() {
  const entered: string[] = [];
  const budget = new ByteBudget(10);
  const wait = (name: string, bytes: number) => budget.wait(bytes, () => entered.push(name));
  return { budget, entered, wait };
}

describe("ByteBudget", () => {
  test("admits waiters in FIFO order, even if a later one needs fewer bytes", () => {
    const { budget, entered, wait } = budgetOfTen();
    expect(budget.enter(8)).toBe(true);
    wait("large", 9);
    wait("small", 1);
    expect(budget.enter(1)).toBe(false);
    budget.leave(8);
    expect(entered).toEqual(["large", "small"]);
    expect(budget.enter(1)).toBe(false);
  });

  test("admits the next waiter when the first cancels", () => {
    const { budget, entered, wait } = budgetOfTen();
    budget.enter(8);
    const cancel = wait("large", 9);
    wait("small", 2);
    cancel();
    expect(entered).toEqual(["small"]);
    cancel();
    budget.leave(8);
    expect(entered).toEqual(["small"]);
  });

  test("admits a request larger than the whole budget if it is unused, and makes later ones wait", () => {
    const { budget, entered, wait } = budgetOfTen();
    expect(budget.enter(100)).toBe(true);
    wait("next", 1);
    budget.resize(90);
    expect(entered).toEqual([]);
    budget.resize(101);
    expect(entered).toEqual(["next"]);
  });
});

describe("a budget of 100 bytes shared by several tenants", () => {
  function shared() {
    const admitted: string[] = [];
    const budget = new ByteBudget(100);
    const request = (tenant: string, bytes: number): void => {
      if (budget.enter(bytes, tenant)) admitted.push(tenant);
      else budget.wait(bytes, () => admitted.push(tenant), tenant);
    };
    return { admitted, budget, request };
  }

  test("admits 25 more bytes from other tenants after one tenant has taken all 100", () => {
    const { admitted, request } = shared();
    // Tenants within their fair share may overdraw the budget by a quarter: a to e fit, but f does not.
    for (const bytes of [50, 50, 1]) request("noisy", bytes);
    for (const tenant of "abcdef") request(tenant, 5);
    expect(admitted.join(" ")).toBe("noisy noisy a b c d e");
  });

  test("gives freed capacity to the tenant that holds the least", () => {
    const { admitted, budget, request } = shared();
    // Tenant a gets 2 × 50 bytes and queues two more requests. Tenant b queues last.
    for (const tenant of "aaaab") request(tenant, tenant === "a" ? 50 : 80);
    budget.leave(50, "a");
    expect(admitted.join("")).toBe("aab");
  });

  test("admits a 500-byte request while another tenant holds 1 byte", () => {
    const { admitted, request } = shared();
    request("small", 1);
    request("large", 500);
    expect(admitted).toEqual(["small", "large"]);
  });
});
