/** Finds cycles between objects that imports do not show, because they go through callbacks. */

import ts from "typescript";

/** The constants of the function `name` that use a later one outside of an event such as `onDone`. */
export function wiringFaults(source: string, name: string): string[] {
  const { statements } = ts.createSourceFile("wiring.ts", source, ts.ScriptTarget.Latest, true);
  const body = statements.filter(ts.isFunctionDeclaration).find((one) => one.name?.text === name)
    ?.body;
  if (body === undefined) return [`there is no function ${name}`];
  const constants = body.statements.filter(ts.isVariableStatement)
    .flatMap(({ declarationList }) => declarationList.declarations);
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
  return node.getChildren().flatMap(namesUsedBy);
}
