#!/bin/sh
# srun, sbatch and salloc inside a task. srun runs a step of one task. Anything else aborts the whole attempt.
# Package runner fills in the two paths. The variables have a prefix, because the command inherits the environment.

srun_abort_file=@ABORT_FILE@
srun_step_prefix=@STEP_PREFIX@

# abort does not return, so that the caller cannot go on as if the step had run.
abort() {
	printf '%s\n' "$1" >>"$srun_abort_file" || exit 1
	while :; do command -p sleep 60; done
}

if [ "${0##*/}" != srun ]; then
	abort "${0##*/}: a job cannot submit jobs; submit them outside, and order them with --after"
fi

srun_tasks=${SLURM_NTASKS-}
srun_tasks_per_node=
srun_cpus=${SRUN_CPUS_PER_TASK-}
srun_export=${SRUN_EXPORT_ENV:-${SLURM_EXPORT_ENV:-ALL}}
while [ $# -gt 0 ]; do
	srun_word=$1
	case $1 in
	--) shift; break ;;
	--*=*) srun_option=${1%%=*} srun_value=${1#*=} ;;
	--*) srun_option=$1 srun_value= ;;
	-?*) srun_value=${1#-?}; srun_option=${1%"$srun_value"} ;;
	*) break ;;
	esac
	shift

	case $srun_word in # options without a value that only choose resources, or report
	-[uvQOsK] | -K[01] | -vv* | --unbuffered | --verbose | --quiet | --overcommit | --oversubscribe | --overlap | \
		--exact | --exclusive | --exclusive=* | --kill-on-bad-exit | --kill-on-bad-exit=*)
		continue
		;;
	esac

	if [ "$srun_word" = "$srun_option" ] && [ $# -gt 0 ]; then
		srun_value=$1
		shift
	fi
	case $srun_option=$srun_value in
	-n=* | --ntasks=*) srun_tasks=$srun_value ;;
	--ntasks-per-node=* | --tasks-per-node=*) srun_tasks_per_node=$srun_value ;;
	-c=* | --cpus-per-task=*) srun_cpus=$srun_value ;;
	-J=* | --job-name=*) export SLURM_JOB_NAME="$srun_value" ;;
	-D=* | --chdir=*) cd -- "$srun_value" || abort "srun: cannot change to the directory $srun_value" ;;
	-N=1 | --nodes=1 | -N=1-* | --nodes=1-*) ;;
	--export=ALL | --export=all | --export=NONE | --export=none) srun_export=$srun_value ;;
	-w="${SLURMD_NODENAME-}" | --nodelist="${SLURMD_NODENAME-}" | --jobid="${SLURM_JOB_ID-}") ;;
	--mpi=* | --cpu[-_]bind=* | --mem[-_]bind=* | --cpu-freq=* | --hint=* | --threads-per-core=*) ;;
	--mem=* | --mem-per-cpu=* | --ntasks-per-core=* | --comment=* | --gres=none) ;;
	-[mpAWC]=* | --distribution=* | --partition=* | --account=* | --wait=* | --constraint=*) ;;
	-N=* | --nodes=*) abort "srun: a step runs on one node, not on $srun_value" ;;
	*) abort "srun: dfs cannot obey the option $srun_word" ;;
	esac
done

# Without a number of tasks, Slurm starts as many as the job's CPUs allow for the step's --cpus-per-task.
srun_tasks=${srun_tasks:-$srun_tasks_per_node}
case $srun_cpus in
"") ;;
0* | *[!0-9]*) abort "srun: --cpus-per-task needs a number of CPUs, not $srun_cpus" ;;
*)
	export SLURM_CPUS_PER_TASK="$srun_cpus"
	if [ -z "$srun_tasks" ] && [ -n "${DFS_SLURM_EXCLUSIVE-}" ]; then
		abort "srun: in a job with --exclusive, this step fills the node with tasks; use srun -n 1 to run it once"
	elif [ -z "$srun_tasks" ] && [ "${SLURM_CPUS_ON_NODE:-1}" -ge "$srun_cpus" ]; then
		srun_tasks=$((${SLURM_CPUS_ON_NODE:-1} / srun_cpus))
	fi
	;;
esac
if [ "${srun_tasks:-1}" != 1 ]; then
	abort "srun: this step has $srun_tasks tasks, and dfs runs only steps of one task; \
use srun -n 1 to run it once, or mpirun for an MPI program"
fi
if [ $# = 0 ]; then
	abort "srun: no command given"
fi

# Steps may start at the same time. Each takes the first number whose file it can create.
srun_step=0
set -C
until true 2>/dev/null >"$srun_step_prefix$srun_step"; do
	[ -e "$srun_step_prefix$srun_step" ] || abort "srun: cannot record the step in the task's home"
	srun_step=$((srun_step + 1))
done
set +C

export SLURM_STEP_ID=$srun_step SLURM_STEPID=$srun_step SLURM_TASK_PID=$$
export SLURM_NTASKS=1 SLURM_NPROCS=1 SLURM_TASKS_PER_NODE=1
export SLURM_STEP_NUM_TASKS=1 SLURM_STEP_TASKS_PER_NODE=1 SLURM_STEP_NUM_NODES=1
export SLURM_STEP_NODELIST="${SLURMD_NODENAME-}"

# Like Slurm, look in the working directory after PATH.
if ! command -v -- "$1" >/dev/null && [ -f "./$1" ]; then
	srun_program=./$1
	shift
	set -- "$srun_program" "$@"
fi

# Slurm's exit code for a command that cannot start is the errno.
if [ -f "$1" ] && [ ! -x "$1" ] && [ "$1" != "${1#*/}" ]; then
	printf 'srun: %s: Permission denied\n' "$1" >&2
	exit 13
elif ! command -v -- "$1" >/dev/null; then
	printf 'srun: %s: No such file or directory\n' "$1" >&2
	exit 2
fi

# Unless --export has ALL, a step gets only the variables in that list, those of Slurm, and those that every task needs.
case ,$srun_export, in
*,[Aa][Ll][Ll],*) ;;
*)
	set -f
	for srun_word in $(export -p); do
		case $srun_word in *=*) srun_word=${srun_word%%=*} ;; *) continue ;; esac
		case ,$srun_export, in *,"$srun_word",*) continue ;; esac
		case $srun_word in
		SLURM* | DFS_* | PATH | HOME | TMPDIR | OMP_NUM_THREADS | srun_* | "" | [0-9]* | *[!A-Za-z0-9_]*) ;;
		*) command unset -v "$srun_word" 2>/dev/null ;;
		esac
	done

	IFS=,
	for srun_word in $srun_export; do
		case $srun_word in *=*) export "${srun_word?}" ;; esac
	done
	;;
esac
exec "$@"
