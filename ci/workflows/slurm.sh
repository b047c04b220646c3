#!/bin/bash
# Runs seeds of a system for a night, on four nodes with a shared file system:
#   job=$(sbatch --parsable slurm.sh)
#   sbatch --dependency=afterany:$job --wrap "tribunal merge runs"
#SBATCH --job-name=soak
#SBATCH --array=1-4
#SBATCH --cpus-per-task=4
#SBATCH --time=10:00:00
# A part whose node is lost or preempted goes on where it stopped.
#SBATCH --requeue
#SBATCH --open-mode=append
part=$SLURM_ARRAY_TASK_ID
tribunal soak raft --seed 1 --shard $part/$SLURM_ARRAY_TASK_COUNT --for 8h --out runs/$part
