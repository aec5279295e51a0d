/** The certificate authority of the cluster, and its client certificates. */

import * as z from "zod";
import { limits } from "../../base/mod.ts";
import { jsonRoute, schemaValidatedBody } from "../http/define_route.ts";
import { ADMIN_CHANGE_ERRORS, READ_ERRORS, type Route } from "../http/route.ts";
import { asOfHeader, changeHeaders, flag, optionalTextParameter, required } from "./parameters.ts";

const TTL_MS_MIN = 1000;
const TTL_MS_DEFAULT = 365 * 86_400_000;

const certificateBody = schemaValidatedBody({
  schema: z.lazy(() =>
    z.strictObject({
      name: z.string(),
      publicKey: z.string(),
      ttlMs: z.int().min(TTL_MS_MIN).max(limits.clientCertificateMsMax).default(TTL_MS_DEFAULT),
    })
  ),
  example: { name: "web", publicKey: "-----BEGIN PUBLIC KEY-----\n..." },
  form: 'with "name", "publicKey" as PEM, and optionally "ttlMs" from ' +
    `${TTL_MS_MIN} to ${limits.clientCertificateMsMax}`,
});

const ids = () => ({ authority: z.string(), former: z.string().nullable() });
const certificate = () => ({
  id: z.string(),
  name: z.string(),
  authority: z.string(),
  expiresMs: z.number(),
});
export const certificates = () => z.array(z.strictObject(certificate()));
const change = () => ({ revision: z.int().min(0), pending: z.array(z.string()) });
const rotation = () =>
  z.strictObject({
    ...ids(),
    certificates: z.string(),
    isChanged: z.boolean(),
    revoked: certificates(),
    ...change(),
  });

const AUTHORITY_ERRORS = ["authorityMissing", "authorityPending"] as const;
const CHANGE_ERRORS = [...ADMIN_CHANGE_ERRORS, ...AUTHORITY_ERRORS];

export const authorityRoutes: readonly Route[] = [
  jsonRoute({
    method: "GET",
    path: "/v1/authority",
    id: "authority",
    summary: "The certificate of the cluster's CA",
    description: "The CAs that clients should trust, as PEM. During a rotation there are " +
      "two, and the new one is first. A restored cluster has them too, but another cluster ID.",
    permission: "public",
    answer: {
      description: "The CAs.",
      schema: () => z.strictObject({ certificates: z.string(), origin: z.string().optional() }),
    },
    errors: AUTHORITY_ERRORS,
    run: ({ service }) => service.authority.show(),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/authority/rotate",
    id: "rotateAuthority",
    summary: "Begin to replace the CA",
    description: "Makes a new CA. The former one counts too, until the rotation is finished.",
    permission: "admin",
    headers: asOfHeader,
    answer: { description: "A rotation is under way.", schema: rotation },
    errors: CHANGE_ERRORS,
    run: ({ service, caller, options }) => service.authority.rotate(caller, options),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/authority/finish",
    id: "finishRotation",
    summary: "End the former CA",
    description: "Ends the former CA, and revokes its client certificates.",
    permission: "admin",
    headers: asOfHeader,
    query: { force: flag("Also if clients have no certificate of the new CA.") },
    answer: { description: "Only one CA counts.", schema: rotation },
    errors: [...CHANGE_ERRORS, "rotationRefused"],
    run: ({ service, caller, query: { force }, options }) =>
      service.authority.finishRotation(caller, { ...options, force }),
  }),
  jsonRoute({
    method: "GET",
    path: "/v1/certificates",
    id: "listCertificates",
    summary: "The client certificates of the CA",
    description: "The client certificates that were issued and not revoked, oldest first.",
    permission: "admin",
    answer: {
      description: "The certificates.",
      schema: () => z.strictObject({ ...ids(), certificates: certificates() }),
    },
    errors: [...READ_ERRORS, ...AUTHORITY_ERRORS],
    run: ({ service, caller }) => service.authority.list(caller),
  }),
  jsonRoute({
    method: "POST",
    path: "/v1/certificates",
    id: "issueCertificate",
    summary: "Issue a client certificate",
    description: "Signs a certificate for a public key of ECDSA on the curve P-256.",
    permission: "admin",
    headers: asOfHeader,
    body: certificateBody,
    answer: {
      description: "The certificate.",
      schema: () =>
        z.strictObject({
          ...certificate(),
          certificate: z.string(),
          ...change(),
          rulesOfName: z.array(z.string()).optional(),
        }),
    },
    errors: [...CHANGE_ERRORS, "bodyInvalid", "certificateInvalid", "valueTooLarge"],
    run: ({ service, caller, body, options }) => service.authority.issue(caller, body, options),
  }),
  jsonRoute({
    method: "DELETE",
    path: "/v1/certificates",
    id: "revokeCertificate",
    summary: "Revoke client certificates",
    description:
      "Revokes a client certificate on all nodes, and closes its connections. A name ends " +
      "with all its certificates, its token and its rules.",
    permission: "admin",
    headers: changeHeaders,
    query: {
      name: required(
        optionalTextParameter("An id, or a name for all that have it.", "web"),
        "the name or the id of the certificate",
      ),
    },
    answer: {
      description: "They are revoked.",
      schema: () =>
        z.strictObject({
          revoked: certificates(),
          ...change(),
          name: z.string().optional(),
          tokenId: z.string().optional(),
          rules: z.array(z.string()).optional(),
          rulesOfName: z.array(z.string()).optional(),
          leases: z.int().optional(),
        }),
    },
    errors: [...CHANGE_ERRORS, "certificateMissing", "policyLocksOut"],
    run: ({ service, caller, query, options }) =>
      service.authority.revoke(caller, query.name, options),
  }),
];
