/**
 * The completion scripts for the shells. They know no command, and ask the program at each Tab
 * (`answer.ts`), so they fit every version. They never evaluate the line or the answer.
 */

import type { Shell } from "./typed_line.ts";

const BASH = `# Completion of keva for bash. It does not need the package bash-completion.
_keva() {
  local program=\${1/#\\~\\//$HOME/} rest=$COMP_LINE mode= kind text description
  local -a question=("\${COMP_LINE:0:COMP_POINT}" "\${COMP_LINE:COMP_POINT}" "$2" "HOME=\${HOME-}")
  type -P -- "$program" > /dev/null || program=keva
  while [[ $rest =~ \\$\\{?([A-Za-z_][A-Za-z0-9_]*)(.*) ]]; do
    text=\${BASH_REMATCH[1]} rest=\${BASH_REMATCH[2]}
    question+=("$text=\${!text-}")
  done
  COMPREPLY=()
  {
    IFS= read -r mode
    while IFS=$'\\t' read -r kind text description; do
      COMPREPLY+=("$text")
      if [[ $kind == partial ]]; then compopt -o nospace 2> /dev/null; fi
    done
  } < <(printf '%s\\0' "\${question[@]}" | command "$program" completion bash --answer 2> /dev/null)
  if [[ $mode == files ]]; then compopt -o default 2> /dev/null; fi
  return 0
}
complete -F _keva keva
`;

const ZSH = `#compdef keva
# Completion of keva for zsh: a file _keva in $fpath, or for "source" after compinit.
_keva() {
  local program=\${\${(Q)words[1]}/#\\~\\//$HOME/} rest="$words" line MATCH MBEGIN MEND ret=1
  local -a question lines fields described whole partial match mbegin mend
  question=("\${words[1,CURRENT-1]} $QIPREFIX$PREFIX" "$QIPREFIX[-1] \${words[CURRENT+1,-1]}" "" "HOME=$HOME")
  whence -p -- $program > /dev/null || program=keva
  while [[ $rest =~ '[$][{]?([A-Za-z_][A-Za-z0-9_]*)(.*)' ]]; do
    question+=("$match[1]=\${(P)match[1]}")
    rest=$match[2]
  done
  lines=("\${(@f)$(printf '%s\\0' "\${question[@]}" | command $program completion zsh --answer 2> /dev/null)}")
  for line in "\${(@)lines[2,-1]}"; do
    fields=("\${(@ps:\\t:)line}")
    if [[ -n $fields[3] ]]; then
      described+=("$fields[2]:$fields[3]")
    elif [[ $fields[1] == partial ]]; then
      partial+=("$fields[2]")
    else
      whole+=("$fields[2]")
    fi
  done
  (( $#described )) && _describe keva described && ret=0
  compadd -a whole && ret=0
  compadd -S '' -a partial && ret=0
  if [[ $lines[1] == files ]]; then
    compset -P 1 '--*='
    _files && ret=0
  fi
  return ret
}
if [[ $funcstack[1] == _keva ]]; then _keva "$@"; else compdef _keva keva; fi
`;

const FISH = `# Completion of keva for fish.
function __keva_complete
    set -l left (commandline --current-process --cut-at-cursor | string collect)
    # fish does not reveal the words after the cursor.
    set -l question "$left" "" "" "HOME=$HOME"
    for name in (string match --all --regex -- '(?<=\\$)\\w+' "$left")
        set --append question "$name=$$name"
    end
    set -l program (commandline --current-process --tokenize)[1]
    set program (string replace --regex -- '^~/' "$HOME/" "$program")
    command --query -- $program; or set program keva
    set -l lines (string join0 -- $question | command $program completion fish --answer 2>/dev/null)
    string replace --filter --regex -- '^\\w+\\t' '' '' $lines
    if test "$lines[1]" = files
        # For a command that it does not know, fish completes files.
        complete --do-complete "__keva_no_command "(commandline --current-token --cut-at-cursor)
    end
end
complete --command keva --erase
complete --command keva --no-files --arguments '(__keva_complete)'
`;

export const COMPLETION_SCRIPTS: Readonly<Record<Shell, string>> = {
  bash: BASH,
  zsh: ZSH,
  fish: FISH,
};
