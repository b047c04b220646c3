#!/usr/bin/env bash
# Runs `tribunal` in the image, in a working folder that is mounted from the user's machine.
#
# It runs as root, because that needs no user namespace. Afterwards, the owner of the folder gets the new files.
set -euo pipefail

runs=tribunal-runs
earlier_runs=/mnt/earlier-runs
staged_runs=

# The disk of a container is an overlay, whose changes need a local file system. A folder that macOS or Windows shares
# with Docker is none.
can_hold_disks() {
    case $(stat --file-system --format %T .) in
    ext2/ext3 | xfs | btrfs | f2fs | zfs | tmpfs) return 0 ;;
    *) return 1 ;;
    esac
}

# Mounts a folder of the image's volume in place of `tribunal-runs`. Links keep the earlier runs visible.
stage_runs() {
    mkdir -p "$runs" "$earlier_runs"
    # Without the right to mount, Tribunal cannot start containers either, and any file system will do.
    if ! mount --bind "$runs" "$earlier_runs" 2>/dev/null; then
        rmdir --ignore-fail-on-non-empty "$runs"
        return
    fi

    staged_runs=$(mktemp -d)
    find "$earlier_runs" -mindepth 1 -maxdepth 1 -exec ln -s -t "$staged_runs" {} +
    mount --bind "$staged_runs" "$runs"
}

copy_runs_back() {
    umount --lazy "$runs" "$earlier_runs"
    # A shared folder cannot hold sockets, or the devices with which an overlay marks deleted files.
    find "$staged_runs" \( -lname "$earlier_runs/*" -o -type c,p,s \) -delete
    cp -R --no-dereference --remove-destination "$staged_runs/." "$runs" ||
        echo "warning: some files of the run could not be copied to $runs" >&2
    rmdir --ignore-fail-on-non-empty "$runs"
}

# Lists root's files and folders within those of the owner. It enters no other folder, such as that of a database.
list_files_of_root() {
    find . -xdev ! -uid "$owner" -prune -uid 0 -print0 | sort --zero-terminated
}

owner=$(stat --format %u .)
if [ "$(id -u)" != 0 ]; then
    exec tribunal "$@"
fi
if [ "$owner" != 0 ]; then
    files_before=$(mktemp)
    list_files_of_root >"$files_before"
fi
if [ -S /var/run/docker.sock ] && [ -w . ] && ! can_hold_disks; then
    stage_runs
fi

# tini sends signals to both of us. Tribunal ends its run, and this script must outlive it.
trap : INT TERM HUP
code=0
tribunal "$@" || code=$?
trap '' INT TERM HUP

if [ -n "$staged_runs" ]; then
    copy_runs_back
fi
if [ "$owner" != 0 ]; then
    list_files_of_root | comm --zero-terminated -13 "$files_before" - |
        xargs --null --no-run-if-empty chown -R --no-dereference --from 0 --reference . ||
        echo "warning: some new files still belong to root" >&2
fi
exit "$code"
