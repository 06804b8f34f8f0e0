// A phone and a laptop change one cart on the two sides of a network partition, in a simulated cluster.
import { simulate } from "quorate/testing";

// With R = W = 1, even a lone node accepts changes.
await simulate({ buckets: { carts: { mode: "siblings", r: 1, w: 1 } } }, async (cluster) => {
  const phone = cluster.clientOf("n1").counts("carts");
  const laptop = cluster.clientOf("n2").counts("carts");
  const show = async (/** @type {string} */ when) => {
    for (const [name, carts] of Object.entries({ phone, laptop })) {
      const items = [...(await carts.get("ada"))].map(([item, count]) => `${count} ${item}`);
      console.log(`${when}, the ${name} has ${items.join(", ")}`);
    }
  };

  await phone.add("ada", { apples: 2, pears: 3 });
  await cluster.partition(["n1"], ["n2", "n3"]);
  await phone.add("ada", "apples");
  await phone.remove("ada", "pears");
  await laptop.add("ada", { apples: 4, pears: 2 });
  await show("partitioned");

  await cluster.heal();
  await cluster.converge();
  await show("healed");
});
