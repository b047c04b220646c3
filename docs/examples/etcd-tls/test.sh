# usage: test.sh RUN HOST
# The greeting from the set-up is still there. A node that does not answer says nothing.
answer=$(sh "$(dirname "$0")/request.sh" "$1" "$2" kv/range '{"key": "Z3JlZXRpbmc="}') || exit 75

case $answer in
    *aGk=*) ;;
    *) echo "$2 has lost the greeting: $answer"; exit 1 ;;
esac
