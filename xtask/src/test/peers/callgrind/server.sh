#!/bin/sh
# Runs the program `cairn` in the folder of this script under callgrind, under the same conditions on every machine.
set -e
here=$(dirname "$0")

# With one CPU the server has the same number of threads everywhere. Under SCHED_BATCH a thread that wakes up does not
# interrupt the running thread, so the threads take their turns in the same order.
cpu=$(sed -n 's/^Cpus_allowed_list:[^0-9]*\([0-9]*\).*/\1/p' /proc/self/status)
# callgrind would count each byte of `rep movsb` and `rep stosb` as instructions.
export GLIBC_TUNABLES=glibc.cpu.x86_rep_movsb_threshold=0x7fffffff:glibc.cpu.x86_rep_stosb_threshold=0x7fffffff
export LD_PRELOAD="$here/stopped_clock.so"

exec taskset --cpu-list "$cpu" chrt --batch 0 valgrind --tool=callgrind --instr-atstart=no \
  --callgrind-out-file="$here/profile" --compress-strings=no --dump-line=no \
  --trace-syscalls=yes --log-file="$here/calls" --vgdb-prefix="$here/vgdb" "$here/cairn" "$@"
