/** Certificates, users and a token for a cluster of etcd with TLS and authentication. */

import { newCertificates } from "../../tests/e2e/support/tls.ts";
import { USER } from "./user.ts";

/** Writes the files that `tlsSettings` names, and returns the certificate of the authority. */
export async function writeCertificates(directory: string): Promise<string> {
  const { ca, server } = await newCertificates("bench");
  await Deno.writeTextFile(`${directory}/ca.pem`, ca.certificate);
  await Deno.writeTextFile(`${directory}/server.pem`, server.certificate);
  await Deno.writeTextFile(`${directory}/server.key`, server.privateKey);
  return ca.certificate;
}

export function tlsSettings(directory: string): Record<string, string> {
  return {
    "cert-file": `${directory}/server.pem`,
    "key-file": `${directory}/server.key`,
    "peer-cert-file": `${directory}/server.pem`,
    "peer-key-file": `${directory}/server.key`,
    "peer-trusted-ca-file": `${directory}/ca.pem`,
    "peer-client-cert-auth": "true",
  };
}

/** Returns the token of a user who, like Keva's, has a permission for each first digit of keys. */
export async function enableAuth(url: string): Promise<string> {
  const call = async (path: string, body: object) => {
    const response = await fetch(`${url}/v3/auth/${path}`, {
      method: "POST",
      body: JSON.stringify(body),
    });
    if (!response.ok) throw new Error(`etcd refused auth/${path}: ${await response.text()}`);
    return await response.json();
  };
  const { password } = USER;
  for (const name of ["root", USER.name]) {
    await call("role/add", { name });
    await call("user/add", { name, password });
    await call("user/grant", { user: name, role: name });
  }
  for (const digit of "0123456789abcdef") {
    const perm = { permType: "READWRITE", key: btoa(digit), range_end: btoa(`${digit}~`) };
    await call("role/grant", { name: USER.name, perm });
  }
  await call("enable", {});
  return (await call("authenticate", USER)).token;
}
