#compdef PROGRAM
_PROGRAM_complete() {
    if [[ $PREFIX == \~* ]]; then
        _files
        return
    fi
    local -a candidates unfinished finished
    candidates=(${(f)"$(_FLOTILLA_COMPLETE=zsh _CLAP_COMPLETE_INDEX=$((CURRENT - 1)) _CLAP_IFS=$'\n' PROGRAM -- "${(@Q)words}" 2>/dev/null)"})
    unfinished=(${(M)candidates:#*[=/]})
    finished=(${candidates:#*[=/]})
    _describe -V values finished -- unfinished -S ''
}
# As a file in fpath, this script is itself the function that completes.
if [[ ${funcstack[1]} == _PROGRAM ]]; then
    _PROGRAM_complete "$@"
else
    compdef _PROGRAM_complete PROGRAM
fi
