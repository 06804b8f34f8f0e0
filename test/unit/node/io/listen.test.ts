import { once } from "node:events";
import { connect, createServer, type AddressInfo } from "node:net";
import process from "node:process";
import { onTestFinished, test, expect } from "vitest";
import { isAddressLate, listen } from "../../../../src/node/io/listen.ts";

test("listen() fails with address-in-use and names the address if another server listens there", async () => {
  const [first, second] = [createServer(), createServer()];
  onTestFinished(() => void first.close());
  await listen(first, { host: "127.0.0.1", port: 0 });
  const { port } = first.address() as AddressInfo;
  await expect(listen(second, { host: "127.0.0.1", port })).rejects.toMatchObject({
    code: "address-in-use",
    message: `127.0.0.1:${port}: another process listens there`,
  });
});

test("an address that no interface has is an invalid option, but may appear later", async () => {
  const failure = listen(createServer(), { host: "192.0.2.1", port: 0 });
  await expect(failure).rejects.toMatchObject({ code: "option-invalid" });
  await expect(failure).rejects.toSatisfy(isAddressLate);
});

// On macOS a server may listen on the port of an outgoing connection.
test.runIf(process.platform === "linux")(
  "if an outgoing connection occupies the port, the error from listen() says so",
  async () => {
    const server = createServer();
    await listen(server, { host: "127.0.0.1", port: 0 });
    const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
    await once(client, "connect");
    onTestFinished(() => {
      client.destroy();
      server.close();
    });
    const { localPort: port = 0 } = client;
    await expect(listen(createServer(), { host: "127.0.0.1", port })).rejects.toMatchObject({
      code: "address-in-use",
      message: expect.stringContaining(
        `127.0.0.1:${port}: the port is temporarily used by an outgoing connection`,
      ),
    });
  },
);
