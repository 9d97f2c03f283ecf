# Completion of petal(1) and petald(8) in bash. The programs themselves say which commands and
# options they take, so this file needs no change when they change.
# shellcheck shell=bash

# The names that a help text lists, indented by two spaces: commands of petal, petal ring,
# petal node, petal client and petal channel, and programs of petal bench.
_petal_names()
{
	"$@" --help 2>/dev/null | awk '/^  [a-z]/ { print $1 }'
}

_petal_options()
{
	"$@" --help 2>/dev/null | grep -oE -- '--[a-z][a-z-]*' | sort -u
}

_petal()
{
	local program=$1 current=$2 command=() words='' i

	# Only --dir may come before the command.
	for ((i = 1; i < COMP_CWORD; i++)); do
		case ${COMP_WORDS[i]} in
		--dir) i=$((i + 1)) ;;
		-*) ;;
		*)
			command=("${COMP_WORDS[i]}")
			break
			;;
		esac
	done
	if [[ ${command[0]-} == exec && $current != -* &&
		${COMP_WORDS[COMP_CWORD - 1]} == @(exec|--report|--) ]]; then
		words=$(compgen -c -- "$current")
	elif [[ $current == -* ]]; then
		words=$(_petal_options "$program" "${command[@]}")
	elif [[ ${program##*/} == petal && ${COMP_WORDS[COMP_CWORD - 1]} != -* ]] &&
		[[ ${#command[@]} == 0 || ${command[0]} == bench ||
			${COMP_WORDS[COMP_CWORD - 1]} == @(ring|node|channel|client) ]]; then
		words=$(_petal_names "$program" "${command[@]}")
	fi
	# Without a match, bash completes names of files.
	mapfile -t COMPREPLY < <(compgen -W "$words" -- "$current")
}

complete -o default -F _petal petal petald
