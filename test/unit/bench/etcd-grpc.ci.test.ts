// The gRPC load generator, against a real etcd.
import { describe, expect, onTestFinished, test } from "vitest";
import { EtcdGrpc } from "../../../bench/clients/etcd-grpc.ts";
import { GrpcConnection } from "../../../bench/clients/grpc.ts";
import { valueOf } from "../../../bench/clients/store.ts";
import { revisionOf, startEtcd } from "../../../bench/contenders/etcd.ts";
import { keyName } from "../../../bench/load/keys.ts";
import { needsConda } from "../../support/conda-tools.ts";

const keySet = { prefix: "k-", count: 300 };
const load = { keys: "uniform", seconds: 0.1, connections: 256 } as const;

describe.skipIf(!needsConda("etcd"))("the gRPC generator", () => {
  test(
    "counts as successful exactly the calls that etcd carried out",
    { timeout: 120_000 },
    async () => {
      const etcd = await startEtcd();
      onTestFinished(() => etcd.stop());
      const failures: string[] = [];
      const open = (write: "Put" | "Txn"): Promise<EtcdGrpc> =>
        EtcdGrpc.open({ urls: [etcd.url], keySet, write }, (why) => failures.push(why));
      const [puts, transactions] = [await open("Put"), await open("Txn")];

      // Without keys, every read and every comparison fails.
      for (const getShare of [1, 0]) {
        const { errors, requests } = await transactions.drive({ ...load, getShare });
        expect(errors).toBe(requests);
      }
      expect(failures.join()).toMatch(/Range returned an unexpected.*Txn returned an unexpected/);

      await puts.fill();
      const key = keyName(keySet, 299);
      const body = JSON.stringify({ key: btoa(key) });
      const stored = await fetch(`${etcd.url}/v3/kv/range`, { method: "POST", body });
      expect(await stored.json()).toMatchObject({ kvs: [{ value: btoa(valueOf(key)) }] });
      // 256 transactions exceed the flow-control window of a connection.
      for (const generator of [puts, transactions]) {
        const before = await revisionOf(etcd.url);
        const { errors, requests } = await generator.drive({ ...load, getShare: 0 });
        expect([errors, (await revisionOf(etcd.url)) - before]).toEqual([0, requests]);
      }
      expect(await puts.drive({ ...load, getShare: 1 })).toMatchObject({ errors: 0 });

      // A Put without a key is invalid. The second response carries its status as an HPACK index.
      const connection = await GrpcConnection.open(etcd.url);
      const invalid = {
        method: "/etcdserverpb.KV/Put",
        message: Buffer.alloc(0),
        accepts: () => true,
      };
      for (let nth = 0; nth < 2; nth++)
        expect(await new Promise((resolve) => connection.call(invalid, resolve))).toContain(
          "grpc-status 3",
        );
    },
  );
});
