#!/bin/sh
# A store with a file for each key. It begins as root, and serves as the user db.
# usage: store.sh FOLDER SYNC      SYNC is `sync`, or `true` to leave that out

folder=$1 sync=$2
if [ "$(id -u)" = 0 ]; then
    mkdir -p "$folder" && chown db "$folder"
    # In the writable layer, this hides a file of the image.
    rm -f /bin/yes
    # As in the image of PostgreSQL, the server needs settings that nothing syncs.
    [ -e "$folder/settings" ] || echo serve >"$folder/settings"
    exec su db -c "exec nc -ll -p 7000 -e /store.sh $folder $sync"
fi

cd "$folder" && grep -q serve settings || exit
while read -r operation key value; do
    if [ "$operation" = read ]; then
        echo "ok $(cat "keys/$key" 2>/dev/null || echo null)"
    else
        mkdir -p keys && echo "$value" >"keys/$key.$$" && $sync "keys/$key.$$" &&
            mv "keys/$key.$$" "keys/$key" && $sync keys . && echo "ok null" || echo failed
    fi
done
