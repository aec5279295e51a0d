/** Parsing of endpoints. No test connects to one. */

import assert from "node:assert/strict";
import { parseEndpoint, parseEndpoints, urlOf } from "../../../../src/client/transport/endpoint.ts";

function urlFor(text: string): string | null {
  const endpoint = parseEndpoint(text);
  return endpoint.ok ? urlOf(endpoint.value) : null;
}

Deno.test("parseEndpoint() accepts hosts, ports and URLs", () => {
  const cases = {
    "host1": "http://host1:380",
    "host1:3801": "http://host1:3801",
    "HOST_1.example.org.:1": "http://HOST_1.example.org.:1",
    "1password:1": "http://1password:1",
    "10.0.0.1": "http://10.0.0.1:380",
    "https://10.0.0.1:65535/": "https://10.0.0.1:65535",
    "[::1]:5": "http://[::1]:5",
    "[0:0:0:0:0:0:0:1]": "http://[0:0:0:0:0:0:0:1]:380",
    " localhost:3801 ": "http://localhost:3801",
  };
  for (const [text, url] of Object.entries(cases)) assert.equal(urlFor(text), url, text);
});

Deno.test("parseEndpoint() takes a port without a host as one of this machine", () => {
  assert.equal(urlFor("3801"), "http://localhost:3801");
  assert.equal(urlFor("https://3801"), "https://localhost:3801");
  const several = parseEndpoints("3801, 3802, ", "https");
  assert.deepEqual(several.ok && several.value.map(urlOf), [
    "https://localhost:3801",
    "https://localhost:3802",
  ]);
});

Deno.test("parseEndpoint() accepts other forms of IPv4 addresses only for this machine", () => {
  for (const text of ["127.1", "127.0.1", "2130706433", "0x7f.1", "0177.0.0.1", "127.0.0.01"]) {
    const value = { scheme: "http", host: "127.0.0.1", port: 3801 };
    assert.deepEqual(parseEndpoint(`${text}:3801`), { ok: true, value }, text);
  }
  for (const text of ["10.1", "010.0.0.1", "1.2.3.4."]) assert.ok(!parseEndpoint(text).ok, text);
});

Deno.test("parseEndpoint() refuses numbers that are the address of no machine", () => {
  const numbers = ["65536", "99999", "03801", "0xED9", "3801:3801", "3801.", "host.1"];
  const beyond = ["1.2.3.256", "1.2.3.4.5", "1..2", "%33801", "%31.2.3.4"];
  const wide = [
    "\uff13\uff18\uff10\uff11",
    "\uff11.2.3.4",
    "1\u30022.3.4",
    "\u2460.2.3.4",
    "\u0663\u0668",
  ];
  for (const text of [...numbers, ...beyond, ...wide]) {
    for (const given of [text, `http://${text}`, `${text}:3801`]) {
      assert.equal(urlFor(given), null, given);
    }
  }
});

Deno.test("parseEndpoint() refuses everything else, and escapes it in the error", () => {
  for (
    const text of ["", "a b", "host:0", "host:70000", "user@host", "host/path", "[:::]", "::1"]
  ) {
    assert.equal(urlFor(text), null, text);
  }
  const refused = parseEndpoint("host\x1b[2J");
  assert.ok(!refused.ok);
  assert.equal(
    refused.error,
    '"host\\u{1b}[2J" is not an endpoint; write host:port, as in localhost:3801',
  );
});
