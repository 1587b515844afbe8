# Ann is 1000 on the desktop and 1001 on the laptop, where Bob is 1000. $1 says who runs the peers: root, Ann (user), or
# Ann with another name on the laptop (renamed). It runs in private namespaces, in the directory of the programs.
# shellcheck disable=SC2034
declare -A runner=([desktop]=1000 [laptop]=1001)
[ "$1" != root ] || runner=([desktop]=0 [laptop]=0)
# shellcheck source=/dev/null
. "${0%/*}/two-machines.sh"

account desktop ann 1000
account laptop bob 1000
if [ "$1" = renamed ]; then account laptop anna 1001; else account laptop ann 1001; fi

start desktop 'dfsd join' up --name desktop --mount dfs --listen 127.0.0.1:0
on desktop install -d -m 700 -o ann -g ann dfs/ann
as desktop 1000 sh -c 'echo secret >dfs/ann/diary'
token=$(on desktop dfsctl token create --uses 1 | grep -o 'dfs1[^ ]*')
join=(join "$token" --name laptop --mount dfs --listen 127.0.0.1:0)
if [ "$1" = root ]; then # Bob could enter the mount
  fails on laptop dfsd "${join[@]}" 2>&1 | grep 'user 1000 is ann on desktop and bob on this machine'
  join+=(--map-user off)
fi
start laptop map-user "${join[@]}"
cat laptop/out
advice=$(grep -o -e 'dfsd config set map-user [^;]*' laptop/out)
fails as laptop 1001 touch dfs/ann/new
on laptop dfsd doctor | grep -F -e "$advice"
if [ "$1" = root ]; then
  as laptop 1000 cat dfs/ann/diary
  as desktop 1000 dfsctl status | grep 'user 1000 is ann on desktop and bob on laptop'
  on desktop dfsd doctor | grep -F "run on laptop: $advice"
  stop laptop # its flag would override the advice
  start laptop mounted up
fi

on laptop $advice
as laptop 1001 cp dfs/ann/diary dfs/ann/new
fails as laptop 1000 cat dfs/ann/diary
[ "$(as desktop 1000 stat -c %U:%G dfs/ann/new)" = ann:ann ]
on laptop dfsd doctor | grep 'names, UIDs and GIDs agree'
on desktop dfsctl status | fails grep 'dfsd doctor'

if [ "$1" = root ]; then # the peer starts without a mapped account, and notices a new one by itself
  stop laptop
  accounts=$(grep -v bob laptop/passwd)
  echo "$accounts" >laptop/passwd
  account desktop cy 1002
  account laptop di 1002
  start laptop mounted up --listen 127.0.0.1:0
  as laptop 1001 cat dfs/ann/diary
  until on desktop dfsctl status | grep 'user 1002 is cy on desktop and di on laptop'; do sleep 0.1; done
  on laptop dfsd doctor | grep -e '(if di is cy: dfsd config set .*di=cy:1002'

  # Eve comes and goes. The laptop alone remembers her, also through a restart.
  on laptop $(on laptop dfsd doctor | grep -o 'dfsd config set map-user [^;(]*' | head -n 1)
  account desktop eve 1003
  on desktop dfsd doctor | grep 'names, UIDs and GIDs agree'
  fails on desktop dfsctl people forget eve
  stop laptop
  stop desktop
  echo damaged >desktop/data/people
  for file in desktop/passwd desktop/group; do
    accounts=$(sed s/eve/fay/ $file)
    echo "$accounts" >$file
  done
  start desktop mounted up
  start laptop mounted up
  on desktop dfsd doctor | grep 'fay=2000.*dfsctl people forget eve'
  on laptop dfsctl status | grep 'user 1003 was eve and is fay on desktop'
  until on laptop dfsctl events | grep 'number taken.*user 1003 was eve'; do sleep 0.1; done
  fails as desktop 1003 dfsctl people forget eve
  on laptop dfsctl people forget eve | grep 'user  *fay  *1003'
  on desktop dfsd doctor | grep 'names, UIDs and GIDs agree'
fi
stop laptop
stop desktop
