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

# The other tasks continue if one dies. srun returns the highest of their exit codes.
unfinished=75
srun --cpus-per-task="$SLURM_CPUS_PER_TASK" --no-kill --kill-on-bad-exit=0 --wait=0 dlnode train --left-code $unfinished "$@"
code=$?

# A task that was killed or has crashed hides the result of the others. If they have finished, the next start ends at once.
# It may also die every time, so that case has a limit.
if [ $code = $unfinished ] || { [ $code -gt 128 ] && [ "${SLURM_RESTART_COUNT:-0}" -lt "${MAX_RESTARTS:-10}" ]; }; then
	scontrol requeue "$SLURM_JOB_ID"
fi
exit $code
