/** Writes the bash completion script: a table of what each command takes, and the function that reads it. */

import { type Command, Help } from 'commander';
import { pathOf } from '../kit/command-line.js';
import { type Accepted, acceptedByArgument, acceptedByOption } from './values.js';

type Row = readonly [key: string, value: string];

const visible = new Help();

/** `@KIND` stands for names that the program looks up, and `/KIND` for paths. */
function tokensOf({ words = [], names = [], path }: Accepted): string {
  return [...words, ...names.map((kind) => `@${kind}`), ...(path === undefined ? [] : [`/${path}`])].join(' ');
}

/**
 * The key of a row is a command, a colon, and one of:
 * - `-`: its options;
 * - `--FLAG`: the value of that option, after `?` if it may be omitted;
 * - a position, or `*` for all later ones: that argument or subcommand;
 * - `>WORD`: the command that this word leads to.
 */
function rowsOf(command: Command): Row[] {
  const path = pathOf(command);
  const subcommands = visible.visibleCommands(command);
  const namesOf = (each: Command): string[] => [each.name(), ...each.aliases()];
  const flags = visible.visibleOptions(command).flatMap(({ long }) => long ?? []);
  const values = command.options
    .filter(({ required, optional }) => required || optional)
    .flatMap((option) => {
      const tokens = option.flags.endsWith('[0|1]') ? '0 1' : tokensOf(acceptedByOption(command, option));
      const spellings = [option.short ?? [], option.long ?? []].flat();
      return spellings.map((flag): Row => [flag, option.optional ? `? ${tokens}` : tokens]);
    });
  const positions = command.registeredArguments.map(
    (argument, at): Row => [argument.variadic ? '*' : String(at), tokensOf(acceptedByArgument(command, argument))],
  );
  const own: Row[] = [
    ['-', flags.join(' ')],
    ...values,
    ...positions,
    ...(subcommands.length === 0 ? [] : [['0', subcommands.flatMap(namesOf).join(' ')] as const]),
    // After `help` come the same words as before it.
    ...subcommands.flatMap((each) =>
      namesOf(each).map((name): Row => [`>${name}`, name === 'help' ? path : pathOf(each)]),
    ),
  ];
  return [
    ...own.map(([key, value]): Row => [`${path}:${key}`, value]),
    ...subcommands.filter((each) => each.name() !== 'help').flatMap(rowsOf),
  ];
}

/**
 * Names never pass through `compgen -W` or `eval`, which would expand them. `#{` stands for the shell's dollar sign and
 * brace, which would end the text of a template.
 */
const functions = String.raw`
# Sets "words" to the words up to the cursor. Bash has also split them at colons and equals signs.
_holdfast_words() {
  local rest=#{COMP_LINE:0:COMP_POINT} part trimmed
  for part in "#{COMP_WORDS[@]:0:COMP_CWORD+1}"; do
    trimmed=#{rest#"#{rest%%[![:space:]]*}"}
    if [[ $trimmed != "$rest" || #{#words[@]} == 0 ]]; then words+=(''); fi
    words[-1]+=#{trimmed:0:#{#part}}
    rest=#{trimmed:#{#part}}
  done
}

# Sets "tokens" to what may stand at the cursor, "typed" to what is there already, and "socket".
_holdfast_expected() {
  local command='' position=0 flag='' value='' word has_options=1
  for word in "#{words[@]:1:#{#words[@]}-2}"; do
    if [[ $flag && ($value != '?'* || $word == [01] || ($value == */* && $word != -*)) ]]; then
      if [[ $flag == --socket ]]; then socket=(--socket "$word"); fi
      flag=''
      continue
    fi
    flag=''
    if [[ $has_options && $word == -- ]]; then
      has_options=''
    elif [[ $has_options && $word == -* ]]; then
      if [[ $word == --socket=* ]]; then socket=("$word"); fi
      if _holdfast_row "$command:$word" || _holdfast_row ":$word"; then flag=$word value=$tokens; fi
    elif ((position == 0)) && _holdfast_row "$command:>$word"; then
      command=$tokens
    else
      position=$((position + 1))
    fi
  done
  if [[ $flag && ($value != '?'* || ($value == */* && $typed != -*)) ]]; then
    tokens=#{value#'?'}
  elif [[ $has_options && $typed == --*=* ]]; then
    _holdfast_row "$command:#{typed%%=*}" || _holdfast_row ":#{typed%%=*}"
    tokens=#{tokens#'?'} typed=#{typed#*=}
  elif [[ $has_options && $typed == -* ]] || ! { _holdfast_row "$command:$position" || _holdfast_row "$command:*"; }; then
    _holdfast_row "$command:-"
    tokens+=' --json --socket'
  fi
}

_holdfast() {
  local words=() socket=() all=() names=() tokens typed token name
  COMPREPLY=()
  _holdfast_words
  typed=#{words[-1]}
  _holdfast_expected
  IFS=' ' read -ra all <<<"$tokens"
  for token in "#{all[@]}"; do
    case $token in
      /file) compopt -o default ;;
      /directory) compopt -o dirnames ;;
      /program)
        compopt -o default
        if [[ $typed != */* ]]; then mapfile -t names < <(compgen -c -- "$typed"); fi
        ;;
      @*) mapfile -t -O "#{#names[@]}" names < <(holdfast "#{socket[@]}" completion --names "#{token#@}" 2>/dev/null) ;;
      *) names+=("$token") ;;
    esac
  done
  local quote=#{typed%%[!\'\"]*}
  typed=#{typed#"$quote"}
  # Of a list, only the last item is completed. Bash replaces only $2, the part after the last colon or equals sign.
  local item=#{typed##*,} kept=#{typed%"$2"}
  for name in "#{names[@]}"; do
    if [[ $tokens == @option && $item != *=* ]]; then name=#{name%%=*}=; fi
    if [[ -z $quote ]]; then
      printf -v name %q "$name"
    elif [[ $name == *[\'\"\\\$\!$'\x60']* ]]; then
      continue
    fi
    if [[ $name == "$item"* ]]; then
      if [[ $name == *[:=] ]]; then compopt -o nospace; fi
      name=#{typed%"$item"}$name
      COMPREPLY+=("#{name#"$kept"}")
    fi
  done
}`;

export function completionScript(program: Command): string {
  const cases = rowsOf(program).map(([key, value]) => `    '${key}') tokens='${value}' ;;`);
  return `# Completion of holdfast(8) for bash.
_holdfast_row() {
  case $1 in
${cases.join('\n')}
    *) tokens=''; return 1 ;;
  esac
}
${functions.replaceAll('#{', '${')}
complete -F _holdfast holdfast
# On Proxmox VE, ha-manager is another program.
[ -e /usr/sbin/pve-ha-crm ] || complete -F _holdfast ha-manager
`;
}
