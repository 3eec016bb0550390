#!/bin/sh
# Trains on all tasks of a Slurm job, and requeues the job until the run is finished:
#
#   MACHINES=8 sbatch -N 8 train.sbatch chats.jsonl --from HuggingFaceTB/SmolLM2-135M-Instruct
#   sbatch train.sbatch chats.yaml
#
# The data or the job comes first. MACHINES is 4 by default, like --nodes.
#
#SBATCH --job-name=dlnode
#SBATCH --nodes=4
#SBATCH --cpus-per-task=16
#SBATCH --time=4:00:00
#SBATCH --signal=USR1@120
#SBATCH --requeue
#SBATCH --open-mode=append
#SBATCH --no-kill

# The model depends on --machines, so that number stays the same when the allocation changes. A job file has it built in.
case $1 in
*.yaml | *.yml) ;;
*) set -- --machines "${MACHINES:-4}" "$@" ;;
esac

# The other tasks continue if one dies, but the exit code of srun then hides theirs. So each task creates a file named after its own.
# Slurm may signal only this wrapper, which therefore passes signals on.
unfinished=75 state=.dlnode-$SLURM_JOB_ID
task='trap "signaled=1; kill \$! 2>/dev/null" TERM USR1 USR2
dlnode train "$@" &
while signaled=; wait $!; code=$?; [ "$signaled" ]; do :; done
touch "$0/$code"
exit $code'
rm -rf "$state/codes" && mkdir -p "$state/codes" || exit
srun --cpus-per-task="$SLURM_CPUS_PER_TASK" --no-kill --kill-on-bad-exit=0 --wait=0 sh -c "$task" "$state/codes" --left-code $unfinished "$@"

# One task that has saved or finished the run decides. Otherwise the highest code does; a task without one was killed.
codes=$(ls "$state/codes" | sort -n)
code=$(echo "$codes" | grep -x $unfinished || echo "$codes" | grep -x 0 || echo "${codes:-137}" | tail -n 1)

# All tasks may be killed or crash every time, so such restarts in a row have a limit.
if [ "$code" -gt 128 ] && echo "$code" >>"$state/crashes" && [ "$(wc -l <"$state/crashes")" -le "${MAX_RESTARTS:-10}" ]; then
	scontrol requeue "$SLURM_JOB_ID"
	exit "$code"
fi
rm -rf "$state"
if [ "$code" = $unfinished ]; then
	scontrol requeue "$SLURM_JOB_ID"
fi
exit "$code"
