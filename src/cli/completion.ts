/**
 * `plasma completion SHELL`: generates a completion script for commands, options and choices. The
 * script is self-contained, so pressing Tab starts no process.
 */

import type { Command } from 'commander'

const bash = (
  entries: readonly Entry[],
): string => `# Completes plasma and flaredb in bash. In ~/.bashrc: source <(plasma completion bash)
${wordsFunction(entries)}
_plasma() {
  local cmd=plasma current="\${COMP_WORDS[COMP_CWORD]}" word words i
  [[ "\${COMP_WORDS[0]##*/}" == flaredb ]] && cmd='plasma flare'
  for ((i = 1; i < COMP_CWORD; i++)); do
    word="\${COMP_WORDS[i]}"
    [[ "$word" != -* ]] && _plasma_words "$cmd $word" >/dev/null && cmd="$cmd $word"
  done
  words="$(_plasma_words "$cmd \${COMP_WORDS[COMP_CWORD - 1]}=" || _plasma_words "$cmd")"
  [[ "$current" == -* ]] || words="$(printf '%s\\n' $words | grep -v '^-')"
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}

complete -o default -F _plasma plasma flaredb`

const zsh = (
  entries: readonly Entry[],
): string => `# Completes plasma and flaredb in zsh. In ~/.zshrc, after compinit: source <(plasma completion zsh)
${wordsFunction(entries)}
_plasma() {
  local cmd=plasma word
  [[ "\${words[1]:t}" == flaredb ]] && cmd='plasma flare'
  for word in "\${(@)words[2,CURRENT-1]}"; do
    [[ "$word" != -* ]] && _plasma_words "$cmd $word" >/dev/null && cmd="$cmd $word"
  done
  local -a found=(\${=$(_plasma_words "$cmd \${words[CURRENT-1]}=" || _plasma_words "$cmd")})
  [[ "$PREFIX" == -* ]] || found=(\${found:#-*})
  compadd -a found || _files
}

compdef _plasma plasma flaredb`

const fish = (
  entries: readonly Entry[],
): string => `# Completes plasma and flaredb in fish. In ~/.config/fish/config.fish: plasma completion fish | source
function __plasma_words
  switch $argv[1]
${entries.map(([path, words]) => `    case ${quoted(path)}\n      printf '%s\\n' ${words.join(' ')}`).join('\n')}
    case '*'
      return 1
  end
end

function __plasma
  set -l words (commandline -opc)
  set -l cmd plasma
  string match -q '*flaredb' -- $words[1]; and set cmd 'plasma flare'
  for word in $words[2..]
    string match -q -- '-*' $word; and continue
    __plasma_words "$cmd $word" >/dev/null; and set cmd "$cmd $word"
  end
  set -l found (__plasma_words "$cmd $words[-1]="; or __plasma_words $cmd)
  string match -q -- '-*' (commandline -ct); or set found (string match -v -- '-*' $found)
  string match -- (commandline -ct)'*' $found
end

for command in plasma flaredb
  complete -c $command -n '__plasma >/dev/null' -f -a '(__plasma)'
end`

/** The POSIX shell function that prints the completions for a command path. */
const wordsFunction = (entries: readonly Entry[]): string => `_plasma_words() {
  case "$1" in
${entries.map(([path, words]) => `    ${quoted(path)}) echo ${quoted(words.join(' '))} ;;`).join('\n')}
    *) return 1 ;;
  esac
}
`

const SHELLS = { bash, zsh, fish }
export type Shell = keyof typeof SHELLS

export const completionFor = (shell: Shell, program: Command): string =>
  SHELLS[shell](entriesOf(program, program.name()))

type Entry = readonly [path: string, words: readonly string[]]

/**
 * Lists the completions of each command path, and the choices of each option under `PATH --flag=`.
 */
function entriesOf(command: Command, path: string): readonly Entry[] {
  const { commands, options } = command
  const listed = command.createHelp().visibleCommands(command)
  const names = commands.filter((each) => listed.includes(each)).map((each) => each.name())
  const flags = options.flatMap(({ long }) => long ?? [])
  const choices = options.flatMap(({ long, short, argChoices }): Entry[] =>
    argChoices === undefined
      ? []
      : [long, short].flatMap((flag) => (flag ? [[`${path} ${flag}=`, argChoices]] : [])),
  )
  return [
    [path, [...names, ...flags, '--help']],
    ...choices,
    ...commands.flatMap((each) => entriesOf(each, `${path} ${each.name()}`)),
  ]
}

const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`
