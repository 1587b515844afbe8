# Ann is 1000 on the desktop, and pi is 1000 on the laptop. $1 names the way in which the laptop joins. It runs like
# two-people.sh.
# shellcheck shell=bash disable=SC2034
declare -A runner=([desktop]=1000 [laptop]=1000)
case $1 in partial-map | yes-and-no) runner=([desktop]=0 [laptop]=0) ;; esac
# shellcheck source=/dev/null
. "${0%/*}/two-machines.sh"

account desktop ann 1000
account desktop cy 1001
account laptop pi 1000
if [ "$1" = yes-and-no ]; then account laptop bob 1001; else account laptop ann 1001; fi
start desktop 'dfsd join' up --name desktop --mount dfs --listen 127.0.0.1:0
on desktop install -d -m 700 -o ann -g ann dfs/ann
as desktop 1000 sh -c 'echo secret >dfs/ann/diary'
token=$(grep -o 'dfs1[^ ]*' desktop/out)
join=(join "$token" --name laptop --mount dfs --listen 127.0.0.1:0)

join_as_advised() { # CONFLICT FLAG...
  fails on laptop timeout 60 dfsd "${join[@]}" "${@:2}" 2>laptop/refusal
  grep "$1" laptop/refusal
  on desktop dfsctl peer list | fails grep laptop
  read -ra advice < <(grep -A 1 'different people' laptop/refusal | grep -o 'join TOKEN.*' | sed "s/TOKEN/$token/")
  start laptop joined "${advice[@]}"
}
join_on_terminal() { # GUESS ANSWER...
  : >laptop/out
  # shellcheck disable=SC2094
  {
    while [ $# -gt 0 ]; do
      until grep -q "that $1 under another name? .y/N" laptop/out; do sleep 0.05; done
      echo "$2"
      shift 2
    done
    until [ -e laptop/stopped ]; do sleep 0.05; done
  } | on laptop script -qec "dfsd ${join[*]}" /dev/null >>laptop/out &
  until grep -q '^joined' laptop/out; do kill -0 $!; sleep 0.05; done

  on laptop dfsd stop # the answer must outlast the peer
  touch laptop/stopped
  wait $!
  start laptop mounted up
}
join_and_die() { # the daemon completes the join, but its parent never learns of that
  desktop_daemon=$(pgrep -f "serve .*$PWD/desktop/data")
  kill -STOP "$desktop_daemon"
  on laptop dfsd "${join[@]}" --map-user pi=20000 --map-group pi=20000 &
  until [ -e laptop/data/identity/key.pem ]; do kill -0 $!; sleep 0.05; done
  daemon=$(pgrep -f "serve .*$PWD/laptop/data")
  read -r parent < <(ps -o ppid= -p "$daemon")
  kill -STOP "$parent"
  kill -CONT "$desktop_daemon"
  until [ -e laptop/data/identity/cluster.json ]; do sleep 0.05; done
  kill -KILL "$parent"
  while pgrep -f "serve .*$PWD/laptop/data" >/dev/null; do sleep 0.05; done
}

case $1 in
killed)
  join_and_die
  start laptop mounted "${join[@]}"
  ;;
script) join_as_advised 'user 1000 is ann on desktop and pi on this machine' ;;
partial-map)
  join_as_advised 'user 1001 is cy on desktop and pi on this machine' \
    --map-user ann=1000 --map-group ann=1000,pi=20000
  as laptop 1001 cat dfs/ann/diary
  ;;
enter) join_on_terminal 'pi is ann' '' ;;
yes) join_on_terminal 'pi is ann' y ;;
yes-and-no)
  on desktop install -d -m 700 -o cy -g cy dfs/cy
  as desktop 1001 touch dfs/cy/diary
  join_on_terminal 'pi is ann' y 'bob is cy' n
  as laptop 1001 cat dfs/cy/diary 2>&1 | grep 'Permission denied'
  ;;
esac

if [[ $1 = yes* ]]; then
  as laptop 1000 cat dfs/ann/diary
else
  as laptop 1000 cat dfs/ann/diary 2>&1 | grep 'Permission denied'
fi
on laptop dfsd doctor | grep 'names, UIDs and GIDs agree'
stop laptop
stop desktop
