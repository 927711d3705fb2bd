#!/bin/sh
# Ten million simulation seeds on a Slurm cluster, sharded across 100 tasks:
#   sbatch packaging/sim.slurm
#   grep -l VIOLATION synod-sim-*.out
# Rerun a lost task with 'sbatch --array=17 packaging/sim.slurm'.
#SBATCH --job-name=synod-sim
#SBATCH --array=0-99
#SBATCH --ntasks=1
#SBATCH --cpus-per-task=4
#SBATCH --mem=2G
#SBATCH --time=12:00:00
#SBATCH --output=synod-sim-%a.out

# Must equal the size of the array above, even when rerunning only some tasks.
shards=100
export RAYON_NUM_THREADS="$SLURM_CPUS_PER_TASK"
exec "${SYNOD:-synod}" sim --protocol log --seeds 10000000 --shard "$SLURM_ARRAY_TASK_ID/$shards"
