/** Finds cycles between objects that imports do not show, because they go through callbacks. */

import * as ts from "typescript/ast";
import { API } from "typescript/async";

/** The constants of the function `name` that use a later one outside of an event such as `onDone`. */
export async function wiringFaults(source: string, name: string): Promise<string[]> {
  await using api = new API();
  await using parsed = await api.createSourceFile("/wiring.ts", source);
  const body = parsed.sourceFile.statements.filter(ts.isFunctionDeclaration)
    .find((one) => one.name?.text === name)?.body;
  if (body === undefined) return [`there is no function ${name}`];
  const constants = body.statements.filter(ts.isVariableStatement)
    .flatMap(({ declarationList }) => [...declarationList.declarations]);
  const names = constants.map((one) => one.name.getText());
  return constants.flatMap((one, at) =>
    namesUsedBy(one).filter((used) => names.indexOf(used) > at)
      .map((used) => `${names[at]} uses ${used}, which comes later`)
  );
}

function namesUsedBy(node: ts.Node): string[] {
  if (ts.isIdentifier(node)) return [node.text];
  if (ts.isPropertyAccessExpression(node)) return namesUsedBy(node.expression);
  if (ts.isPropertyAssignment(node) || ts.isVariableDeclaration(node)) {
    const isEvent = /^on[A-Z]/.test(node.name.getText());
    return isEvent || node.initializer === undefined ? [] : namesUsedBy(node.initializer);
  }
  const names: string[] = [];
  node.forEachChild((child) => void names.push(...namesUsedBy(child)));
  return names;
}
