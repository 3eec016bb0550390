//go:build unix

package rig

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Timeout bounds a wait for something that happens soon unless the computer is overloaded.
const Timeout = 2 * time.Minute

// Node is a process of dlnode run or dlnode join to start.
type Node struct {
	Name    string
	Dir     string // of the run; the node has the directory Name and the log Name.log in it
	Program string
	Job     string   // the job file
	Invited string   // instead of Job: the address for dlnode join
	Through []string // command that starts the program, such as Cgroup.Exec or an emulator
	Place   Place    // zero: this computer's network, with the default addresses
	Threads int      // 0: 1
	Expect  int      // number of nodes to wait for before the first step; 0: none
	Join    []string // gossip addresses
	Standby bool     // nodes may go on standby
	Secret  string   // of the cluster; without one, a node in a Place has --insecure
	Flags   []string // further ones, which take precedence
	Env     []string // see Command

	Blockable bool // see Command
}

// Place is where a node runs in a Network.
type Place struct {
	Exec   []string // command that runs a program there
	Gossip string   // address at which the other nodes reach the node
	Server string   // address at which a program in the same place reaches its gRPC server
}

// Start starts the node.
func (n Node) Start() (*Process, error) {
	if err := os.MkdirAll(n.Dir, 0o755); err != nil {
		return nil, err
	}
	dir := filepath.Join(n.Dir, n.Name)
	run := []string{n.Program, "run", n.Job, "--name", n.Name, "--dir", dir, "--events", "--supervised", "--threads", strconv.Itoa(max(1, n.Threads))}
	if n.Invited != "" {
		run[1], run[2] = "join", n.Invited
	}
	if n.Place.Gossip != "" {
		run = append(run, "--bind", n.Place.Gossip, "--grpc", n.Place.Server)
	}
	if n.Secret != "" {
		n.Env = slices.Concat(n.Env, []string{"DLNODE_SECRET=" + n.Secret})
	} else if n.Place.Gossip != "" {
		run = append(run, "--insecure")
	}
	if !n.Standby {
		run = append(run, "--no-standby")
	}
	if n.Expect > 0 {
		run = append(run, "--expect", strconv.Itoa(n.Expect), "--expect-for", Timeout.String())
	}
	if len(n.Join) > 0 {
		run = append(run, "--join", strings.Join(n.Join, ","))
	}
	return Command{Name: n.Name, Argv: slices.Concat(n.Through, n.Place.Exec, run, n.Flags), Env: n.Env, Log: dir + ".log", Blockable: n.Blockable}.Start()
}
