/** The login forms: one asks for a token, the other for a login link that `keva ui` prints. */

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Notice, useFocus } from "./common/parts.tsx";

type Props = {
  /** Why the last attempt has failed. */
  readonly problem: string | undefined;
  readonly onToken: (token: string) => void;
  /** Closes the form. Undefined if the cluster requires a token. */
  readonly onCancel: (() => void) | undefined;
};

export function LoginLinkPrompt({ problem }: Pick<Props, "problem">): VNode {
  return (
    <div class="card login">
      <h1>Log in</h1>
      {problem !== undefined && <Notice tone="bad">{problem}</Notice>}
      <p>
        Press Enter in the terminal of{" "}
        <code>keva ui</code>, and open the link that it prints. Each tab needs a link of its own.
      </p>
    </div>
  );
}

export function Login({ problem, onToken, onCancel }: Props): VNode {
  const [token, setToken] = useState("");
  const submit = (event: Event): void => {
    event.preventDefault();
    onToken(token.trim());
  };
  return (
    <form class="card login" onSubmit={submit}>
      <h1>Log in</h1>
      {problem !== undefined && <Notice tone="bad">{problem}</Notice>}
      <label>
        Token
        <input
          ref={useFocus<HTMLInputElement>()}
          type="password"
          autocomplete="off"
          required
          pattern="\s*[!-~]+\s*"
          title="A token has no spaces, and only ASCII characters."
          value={token}
          onInput={({ currentTarget }) => setToken(currentTarget.value)}
        />
      </label>
      <div class="actions">
        <button type="submit" class="primary">Log in</button>
        {onCancel && <button type="button" onClick={onCancel}>Cancel</button>}
      </div>
      <p class="quiet">
        <code>keva ui</code> opens the web UI logged in, and <code>keva token create</code>{" "}
        makes a token. Only this tab keeps it.
      </p>
    </form>
  );
}
