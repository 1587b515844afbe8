#!/usr/bin/env bash
# run.sh: the same measurements on a plain directory, on a plain FUSE file system over such a directory, and on a
# three-peer dfs, one after the other on the same disk; then a table with the ratios, and which floors are missed.
#
#   make bench [ONLY=seq,meta] [BENCH_DIR=/var/tmp] [CAP=6]
#   make bench PEER=moosefs [...]      MooseFS, too, see moosefs.sh
#   make bench ONLY=yesterday [FILES=5000 MIB=16 ROUNDS=1]    trash, snapshots and so on, see yesterday.sh
#   make bench ONLY=saves BASE=COMMIT [ROUNDS=5 CAP=2]        overwrites beside another version, see saves.sh
#   make bench ONLY=webdav [ROUNDS=5 MIB=256 FILES=200]       beside rclone's server, see webdav.sh
#   make bench ONLY=cache [ROUNDS=5 MIB=256 FILES=2000]       pinned files and local copies, see cache.sh
#   make bench ONLY=scale [PEERS="3 8" FILES=50000]           more peers and more files, see scale.sh
#   make bench ONLY=home [ROWS=write,read BASE=b0aa4cbd ROUNDS=3]    slow links and hard disks, see home/
#   make bench ONLY=home ROWS=cost [BASE=e54a43e9 ROUNDS=3]   only the rows for an idle, far or old drive
#   make bench ONLY=home ROWS=sync [SCALE=0.1]                synced folders, beside Syncthing and rsync
#   make bench ONLY=home ROWS=features [BASE=95c38d880 ROUNDS=3 SYSTEMS=base,dfs]
#                                      snapshots, backups, trash, tasks' output, batches and WebDAV, see DESIGN.md
#   make bench ONLY=training [ROWS=mapped,epoch BASE=COMMIT ROUNDS=3 PATIENT=1]
#                                      models, checkpoints and training data, beside ext4 and MooseFS, see DESIGN.md
#   make bench ONLY=terabytes [SIZES=tiny:200000 ROWS=back]   a large disk goes, returns or dies, see DESIGN.md
#   make bench ONLY=rounds [BASE=b0aa4cbd ROUNDS=3]           medians beside MooseFS, see rounds.sh
#   make bench ONLY=old [BASE=e4fa94c3 ROUNDS=3 ROWS=removal]  the same for old folders and removals
#   make bench ONLY=writeback [FILES=1000 ROUNDS=3]           daily work with commit=writeback, see rounds.sh
#   make bench ONLY=daily [FILES=1000 ROUNDS=3 SCALE=1]       the same with the default, and then the rows old-syncs,
#                                      sync-tree and restore of ONLY=home
#   make bench ONLY=blocks [BASE=COMMIT ROUNDS=3]             unit=512 and 64K beside the default, see rounds.sh
#   make bench ONLY=folder [BASE=COMMIT ROUNDS=3]             rm -r and ls in a large old folder, see rounds.sh
#   make bench ONLY=upkeep [BASE=COMMIT ROWS=repair,rename MIB=640]    unit=512 at work, see block_upkeep.sh
#   make bench RTT=10ms [ONLY=tree]    round trips between machines that are so far apart, see far.sh
#
# Needs root, fio, jq, git, go and /dev/fuse. Everything is in one directory below BENCH_DIR and removed at the end.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
top=$(cd "$here/../.." && pwd)
[ -z "${RTT:-}" ] || exec "$here/far.sh" ${ONLY:+"$ONLY"}
only=${ONLY:-idle,seq,rand,small,busy,meta,tree,tasks,stripes,encryption,user,webdav,cache,yesterday} cap=${CAP:-6}
yesterday=trash,restore,backup,history,du,snapshot
only=${only/yesterday/$yesterday}
[ "$only" != training ] || only=home ROWS=${ROWS:-training} ROUNDS=${ROUNDS:-3}
tools="fio jq git go"
case $only in home|terabytes|rounds|old|daily|writeback|blocks|folder|saves) tools=go;; upkeep) tools="jq mkfs.ext4 go";; esac
for tool in $tools; do
  command -v "$tool" >/dev/null || { echo "bench: $tool is missing" >&2; exit 1; }
done
[ "$(id -u)" = 0 ] || { echo "bench: needs root, to drop the kernel's caches" >&2; exit 1; }
case ${PEER:-} in ""|moosefs) ;; *) echo "bench: PEER can only be moosefs" >&2; exit 2;; esac
[ -w /dev/fuse ] || { echo "bench: /dev/fuse cannot be opened" >&2; exit 1; }

work=$(mktemp -d "${BENCH_DIR:-/var/tmp}/dfs-bench.XXXXXX")
loopback= dev=
finish() {
  [ ! -e "$work/moosefs" ] || "$here/moosefs.sh" down "$work/moosefs" || true
  [ -z "$dev" ] || { kill -INT "$dev" && wait "$dev"; } 2>/dev/null || true
  umount -l "$work/loopback" 2>/dev/null || true
  [ -z "$loopback" ] || { kill "$loopback" && wait "$loopback"; } 2>/dev/null || true
  for m in "$work"/run/*/mnt; do ! mountpoint -q "$m" || umount -l "$m"; done
  rm -rf "$work"
}
trap finish EXIT

until_mounted() { # DIR PID
  for _ in $(seq 300); do
    mountpoint -q "$1" && return
    kill -0 "$2" 2>/dev/null || break
    sleep 0.2
  done
  echo "bench: $1 was not mounted" >&2
  exit 1
}
measure() { "$here/bench.sh" --only "$only" --cap "$cap" "$@" >> "$work/figures"; }

# BASE is a directory with programs, or a commit whose programs are built here.
base=${BASE:-}
if [ -n "$base" ] && [ ! -d "$base" ]; then
  base=$work/base
  mkdir "$base"
  git -C "$top" archive -o "$base/source.tar" "$BASE"
  (cd "$base" && tar -xf source.tar && CGO_ENABLED=0 go build -trimpath -o . ./cmd/dfsd ./cmd/dfsplane ./cmd/dfsctl)
fi
case $only in home|terabytes|daily) (cd "$here" && CGO_ENABLED=0 go build -trimpath -o "$work/" ./home);; esac
if [ "$only" = terabytes ]; then
  "$work/home" -bin "${PROGRAMS:-$top/bin}" -base "$base" -systems "${SYSTEMS:-base,dfs}" -timeout 6h \
    -rows "${SIZES:-full:280,tiny:200000,tiny:2000000,files:1000000}" -steps "${ROWS:-}" -limit "${LIMIT:-2h}" \
    -stripes="${STRIPES:-0}" -history "${SNAPSHOTS:-0}" -disks "${DISKS:-1}" -keep "${KEEP:-}"
  exit
fi
if [ "$only" = daily ]; then
  ROWS=daily "$here/rounds.sh" "$top/bin" "$work" "$base"
  only=home ROWS=old-syncs,sync-tree,restore SYSTEMS=${SYSTEMS:-syncthing,base,dfs} ROUNDS=${ROUNDS:-3}
fi
if [ "$only" = home ]; then
  "$work/home" -bin "$top/bin" -base "$base" -rows "${ROWS:-}" -rounds "${ROUNDS:-1}" -scale "${SCALE:-1}" \
    -disk "$work" -patient="${PATIENT:-0}" ${SYSTEMS:+-systems "$SYSTEMS"}
  exit
fi

[ "$only" != rounds ] || { "$here/rounds.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != old ] || { ROWS=${ROWS:-old,removal} "$here/rounds.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != writeback ] || { ROWS=writeback "$here/rounds.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != blocks ] || { ROWS=blocks "$here/rounds.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != folder ] || { ROWS=folder "$here/rounds.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != upkeep ] || { "$here/block_upkeep.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != saves ] || { "$here/saves.sh" "$top/bin" "$work" "$base"; exit; }
[ "$only" != scale ] || { "$here/scale.sh" "$top/bin" "$work"; exit; }

# webdav.sh and the sections of yesterday.sh have clusters of their own.
case ",$only," in *,webdav,*)
  "$here/webdav.sh" "$top/bin" "$work" > "$work/webdav" || echo "webdav: failed" >> "$work/webdav"
  [ "$only" != webdav ] || { cat "$work/webdav"; exit; };;
esac
if tr , '\n' <<<"$only" | grep -qxE "${yesterday//,/|}"; then
  "$here/yesterday.sh" "$top/bin" "$work" "$only" > "$work/yesterday" || echo "yesterday: failed" >> "$work/yesterday"
  tr , '\n' <<<"$only" | grep -qvxE "${yesterday//,/|}" || { cat "$work/yesterday"; exit; }
fi

case ",$only," in *,cache,*)
  "$here/cache.sh" "$top/bin" "$work" > "$work/cache" || echo "cache: failed" >> "$work/cache"
  [ "$only" != cache ] || { cat "$work/cache"; exit; };;
esac

mkdir "$work/plain" "$work/behind" "$work/loopback"
fs=$(stat -f -c %T "$work")
echo "1 of 3: $fs (a plain directory)" >&2
measure "$work/plain" plain

echo "2 of 3: loopback (FUSE over a plain directory)" >&2
(cd "$top" && CGO_ENABLED=0 go build -o "$work/loopback.bin" github.com/hanwen/go-fuse/v2/example/loopback)
"$work/loopback.bin" -q "$work/loopback" "$work/behind" >"$work/loopback.log" 2>&1 &
loopback=$!
until_mounted "$work/loopback" "$loopback"
measure --pids "echo $loopback" "$work/loopback" loopback

if [ -n "${PEER:-}" ]; then
  echo "besides: MooseFS (a master, three chunk servers, two copies)" >&2
  "$here/moosefs.sh" up "$work/moosefs"
  measure --pids "'$here/moosefs.sh' pids '$work/moosefs'" "$work/moosefs/mnt" moosefs
  "$here/moosefs.sh" down "$work/moosefs"
fi

echo "3 of 3: dfs (three peers on this machine)" >&2
"$top/bin/dfsd" dev --peers 3 --dir "$work/run" >"$work/dev.log" 2>&1 &
dev=$!
until_mounted "$work/run/3/mnt" "$dev" # the last one
"$top/bin/dfsctl" wait healthy --data "$work/run/1/data" --timeout 60s >/dev/null || { cat "$work/dev.log" >&2; exit 1; }
measure --tasks "$work/run/1/data" --pids "cat $work/run/*/data/*.lock" --disk "du -s -B1 $work/run/*/data | awk '{s+=\$1} END {print s}'" "$work/run/1/mnt" dfs
case ",$only," in *,stripes,*)
  { kill -INT "$dev" && wait "$dev"; } 2>/dev/null || true # stripes.sh has six peers of its own
  dev=
  "$here/stripes.sh" "$top/bin" "$work" > "$work/stripes" || echo "stripes: failed" >> "$work/stripes";;
esac
case ",$only," in *,encryption,*)
  "$here/encryption.sh" "$top/bin" "$work" > "$work/encryption" || echo "encryption: failed" >> "$work/encryption";;
esac
case ",$only," in *,user,*)
  chmod go+x "$work"
  "$here/user.sh" "$top/bin" "$work" > "$work/user" || echo "user: failed" >> "$work/user";;
esac
case ",$only," in *,tasks,*) "$here/parallel.sh" "$work/figures" > "$work/parallel" || true;; esac

# floors are the ratios to the loopback or the plain directory that dfs must reach; for memory, the maximum.
floors='
seqwrite_1m                0.35 loopback
seqread_cold               0.8  loopback
randread4k_j1_iops         0.4  loopback
randwrite4k_j1_iops        0.5  loopback
randwrite4k_fsync_j1_iops  0.25 loopback
seqsmall_512               0.7  loopback
create0_t1                 0.4  loopback
create4096_t1              0.4  loopback
stat_hot0_t1               3    loopback
readdir_stat0_t1           0.5  loopback
cp_tree                    0.4  loopback
git_init_add_commit        0.33 loopback
stat_hot_again             0.8  plain
rss_peak_sum               600  MiB
'
jq -r '[.label, .name, .value, .unit] | @tsv' "$work/figures" | awk -F '\t' -v fs="$fs" -v floors="${floors//$'\n'/ }" '
  BEGIN { peer = ENVIRON["PEER"]; for (i = split(floors, w, " "); i > 0; i -= 3) { floor[w[i-2]] = w[i-1]; to[w[i-2]] = w[i] } }
  !($2 in unit) { order[++n] = $2; unit[$2] = $4 }
  { value[$2, $1] = $3 }
  function cell(v) { return v == "" ? "-" : v }
  # The ratio by which dfs is better. For rates more is better, for times and sizes less.
  function ratio(name, other,   a, b) {
    a = value[name, "dfs"]; b = value[name, other]
    if (a == "" || b == "" || a + 0 == 0 || b + 0 == 0) return "-"
    return sprintf("%.2f", unit[name] ~ /\/s$/ ? a / b : b / a)
  }
  # Records a figure that misses its floor.
  function judge(name,   got) {
    got = to[name] == "MiB" ? cell(value[name, "dfs"]) : ratio(name, to[name])
    if (got != "-" && (to[name] == "MiB" ? got + 0 > floor[name] + 0 : got + 0 < floor[name] + 0))
      missed = missed (missed ? ", " : "") name " " got " [" floor[name] "]"
  }
  END {
    printf "%-32s %-8s %12s %12s %12s %10s %12s", "figure", "unit", fs, "loopback", "dfs", "dfs:plain", "dfs:loopback"
    if (peer) printf " %12s %12s", peer, "dfs:" peer
    print "  floor"
    for (i = 1; i <= n; i++) {
      f = order[i]
      printf "%-32s %-8s %12s %12s %12s %10s %12s", f, unit[f], cell(value[f, "plain"]), cell(value[f, "loopback"]), cell(value[f, "dfs"]),
        ratio(f, "plain"), ratio(f, "loopback")
      if (peer) printf " %12s %12s", cell(value[f, peer]), ratio(f, peer)
      print f in floor ? "  " floor[f] " " to[f] : ""
      if (f in floor) judge(f)
    }
    print missed ? "Missed floors: " missed : "No floor is missed."
    print "Ratios: above 1 dfs is better. Three peers share this machine'"'"'s processors and its disk."
  }'
[ ! -e "$work/parallel" ] || { echo; cat "$work/parallel"; }
[ ! -e "$work/stripes" ] || cat "$work/stripes"
[ ! -e "$work/encryption" ] || cat "$work/encryption"
[ ! -e "$work/user" ] || cat "$work/user"
[ ! -e "$work/webdav" ] || cat "$work/webdav"
[ ! -e "$work/cache" ] || cat "$work/cache"
[ ! -e "$work/yesterday" ] || cat "$work/yesterday"
