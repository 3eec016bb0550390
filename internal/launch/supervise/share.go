package supervise

import (
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/sys/memlimit"
	"github.com/dlnode/dlnode/internal/sys/proc"
)

// Processors returns how many CPUs this process may use: those of the machine, fewer if it is restricted
// to some, or if its container has a quota. It ignores GOMAXPROCS, which the user may have changed for other reasons.
func Processors() int { return cores.CPUs() }

// sharedMemory returns the memory for all processes. It is measured before the first one starts, since they would
// count as other programs later.
var sharedMemory = sync.OnceValue(memlimit.Soft)

// Loopback returns the address at which the processes of this machine reach each other: 127.0.0.1, or
// ::1 if the machine has IPv6 alone.
func Loopback() string {
	for _, ip := range []string{"127.0.0.1", "::1"} {
		if l, err := net.Listen("tcp", net.JoinHostPort(ip, "0")); err == nil {
			l.Close() // nobody has used it
			return ip
		}
	}
	return "127.0.0.1" // the use of it reports the error
}

// Share returns the environment of one of several processes that share this machine: GOMAXPROCS is
// the process's share of the CPUs, but at least its compute threads. With a larger GOMAXPROCS, the
// idle threads of one process disturb the others, and short steps take twice as long. GOMAXPROCS in
// the user's environment has precedence. GOMEMLIMIT is the process's share of the memory, which it
// plans its microbatches for.
func Share(processes, threads int) []string {
	processes = max(1, processes)
	return []string{
		"GOMAXPROCS=" + strconv.Itoa(max(1, threads, Processors()/processes)),
		"GOMEMLIMIT=" + strconv.FormatInt(sharedMemory()/int64(processes), 10),
	}
}

// CPUs returns the CPUs for process i, from 0, or nil to leave the choice to the system. Processes get
// CPUs of their own only if their compute threads are exactly as many as the CPUs: the system would
// move the threads with every message, and often run two of them on one CPU. If there are more CPUs
// than threads, the system chooses well.
func CPUs(i, processes, threads int) []int {
	threads = max(1, threads)
	all := proc.AllowedCPUs()
	if i < 0 || i >= processes || processes == 1 || processes*threads != len(all) {
		return nil
	}
	proc.SortByCore(all)
	return slices.Sorted(slices.Values(all[i*threads : (i+1)*threads]))
}
