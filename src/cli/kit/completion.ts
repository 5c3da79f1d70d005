import type { Command } from 'commander';

/** Commands with their subcommands, by path: `/rules/add`. The program itself has the path ''. */
function commandsBelow(command: Command, path = ''): [path: string, command: Command][] {
  const below = command.commands.flatMap((each) =>
    [each.name(), ...each.aliases()].flatMap((name) => commandsBelow(each, `${path}/${name}`)),
  );
  return [[path, command], ...below];
}

/** Arguments whose values the running cluster knows, with the lines of `holdfast status` that name them. */
const known = { sid: 'service', node: 'lrm' } as const;

function wordsOf(command: Command): string {
  const options = command.options.flatMap(({ long }) => long ?? []);
  const subcommands = command.commands.map((each) => each.name());
  const names = command.registeredArguments.flatMap((argument) => {
    const line = argument.name() in known ? known[argument.name() as keyof typeof known] : null;
    return line === null ? [] : [`$(holdfast status 2>/dev/null | sed -n 's/^${line} \\([^ ]*\\) .*/\\1/p')`];
  });
  return [...subcommands, ...names, ...options].join(' ');
}

/** Returns a bash completion script for commands, options, resources and nodes. */
export function completionScript(program: Command): string {
  const commands = commandsBelow(program);
  const paths = commands.flatMap(([path]) => (path === '' ? [] : [path]));
  return `# Completion of holdfast(8) for bash.
_holdfast() {
  local path= word line=\${COMP_LINE:0:COMP_POINT} words=
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    case $path/$word in
      ${paths.join(' | ')}) path=$path/$word ;;
    esac
  done
  case $path in
${commands.map(([path, command]) => `    '${path}') words="${wordsOf(command)}" ;;`).join('\n')}
  esac
  # Bash takes the colon in the name of a resource for the end of a word.
  word=\${line##* }
  mapfile -t COMPREPLY < <(compgen -W "$words" -- "$word")
  case $word in *:*) COMPREPLY=("\${COMPREPLY[@]#"\${word%:*}:"}") ;; esac
}
complete -F _holdfast holdfast
# On Proxmox VE, ha-manager is another program.
[ -e /usr/sbin/pve-ha-crm ] || complete -F _holdfast ha-manager
`;
}
