# shellcheck shell=bash disable=SC2034  # the scripts that include this file use its variables
# The start of each trial of a release. Its argument is the folder with the files, and it works in a temporary folder.

dist=$(realpath "${1:?name the folder that ci/release has filled}")
root=$(realpath "$(dirname "$0")/../..")
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -1)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work" || exit

fail() {
    echo "failed: $*" >&2
    exit 1
}

expect_text() { # expect_text FILE TEXT
    grep --quiet --fixed-strings -- "$2" "$1" || fail "$1 lacks \"$2\", and has: $(cat "$1")"
}
