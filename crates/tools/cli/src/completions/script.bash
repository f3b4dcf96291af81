# shellcheck shell=bash
_PROGRAM_complete() {
    local typed=${2-${COMP_WORDS[COMP_CWORD]}}
    mapfile -t COMPREPLY < <(_FLOTILLA_COMPLETE=bash PROGRAM -- "${COMP_WORDS[@]:0:COMP_CWORD}" "$typed" 2>/dev/null)
    if [[ ${COMPREPLY-} == *[=/] ]]; then
        compopt -o nospace 2>/dev/null
    fi
    # With this option, bash quotes spaces and other special characters.
    if [[ $(printf %s "${COMPREPLY[@]}") == *[^[:alnum:]_.,/=:~-]* ]]; then
        compopt -o filenames 2>/dev/null
    fi
}
complete -o bashdefault -F _PROGRAM_complete PROGRAM
