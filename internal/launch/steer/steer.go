// Package steer makes the decisions of the client of --hosts and --kubernetes. It is a pure state machine: package
// dispatch tells it what the machines report, and performs the actions that it returns.
//
//	identify   which directory belongs to which machine, under any name or address
//	train      which machine gets the run, and which machines take part
//	access     whether the machines can read the run's bucket
//	collect    what is fetched, and whether the run may be removed from its machines
//	spread     what differs for a search, whose machines are no replicas
//
// Two rules hold whenever the client dies and whatever the machines do. A run is never sent to a machine while a later
// state can be fetched. A run is never removed while a machine may have a later state than the client, or if that would
// delete files that have not arrived.
package steer

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// A Goal is what a command wants.
type Goal int

// The goals.
const (
	Train   Goal = iota // train until the run ends, and then Collect
	Collect             // stop the run, fetch it, and remove it from the machines
	Signal              // only order the stop, since another command collects the run
	Copy                // fetch the newest state and the logs, and change nothing on the machines
)

// Config describes a command.
type Config struct {
	Goal     Goal
	Seeded   bool   // a machine has received the whole run, and may have trained
	Spread   bool   // the machines are no replicas: each is seeded by the client, and has its own part of the state
	Steps    uint64 // of the whole run; 0 if unknown
	Waits    bool   // training waits for the client after each epoch
	Firewall string // advice for machines that cannot reach each other
	Vanished string // appended to the warning that a machine has lost its files
	Access   string // advice for machines that are Denied; "" if the run reads no bucket

	RemovesUnseen bool // Remove also deletes the files of machines that do not answer, such as the volumes of pods
}

// A Verb is a kind of action.
type Verb int

// The verbs. Before an order, a Seed or a TakeOver, the caller saves in its record that the machine is Used, and
// whether the run is [State.Seeded].
const (
	// Orders. A machine follows its last order, also without a client.
	Run  Verb = iota + 1 // run a node
	Hold                 // run no node
	Stop                 // stop the whole run at a checkpoint

	// Tasks. The caller performs them in the background, and then calls [State.Done].
	Seed      // send the run to the machine; this includes the order Hold
	TakeOver  // make the sibling directory Dir the machine's own
	Fetch     // copy the state in Dir to the client
	FetchLogs // copy the journal in Dir to the client
	FetchRest // like FetchLogs, but also copy the older checkpoints that the run keeps

	Settle // save that the machine is Settled
	Forget // delete the machine from the record
	Resume // cancel the stop, and withdraw all orders
	Say    // show Text
	Warn   // show Text as a warning

	// The last action of a command.
	Remove // remove the run from the machines, and delete the record
	Leave  // leave the run on the machines; Text says what was not fetched, if anything
)

// An Action is something that the caller has to do.
type Action struct {
	Verb    Verb
	Machine string // its Name
	Dir     Dir
	Text    string
	Success bool // of a Leave with a Text: the result has arrived, and only the rest of silent machines has not
}

// An Outcome says how a task has ended. The zero value means success.
type Outcome struct {
	Error    string
	Lost     bool // the error is a lost connection
	Advanced bool // a copy has made progress, which the next attempt keeps
}

// State is what a command remembers between two calls of Next.
type State struct {
	cfg    Config
	began  time.Time
	memory map[string]*memory // by Machine.Name
	said   map[string]bool
	training
	collection

	// These are the arguments and the result of the current call of Next.
	now      time.Time
	local    Local
	machines []*machine
	actions  []Action
}

// memory is what a command remembers about a machine.
type memory struct {
	order   Verb      // the last order on the current connection, or 0
	task    Action    // the task in progress; its Verb is 0 if there is none
	dropped string    // why the run continues without the machine; "" if the machine takes part
	upAt    time.Time // when the machine was last connected
	seeking time.Time // since when its node has been Seeking; zero if it is not
	aliased bool      // the user lists the machine under another name
	retired bool      // it is dropped because the user no longer lists it

	wasIndependent bool // its running node has been Independent, which lapses while a node returns from standby
	passesTrials   bool // a handover has begun for its trials
	missed         bool // that handover has continued without its last state, so another must follow
	outdated       bool // it must not run until the handover has seeded it
	getsTrials     bool // its latest Seed is that of the latest handover

	unfetchable map[Dir]bool    // the states whose copy has failed
	copied      bool            // a Fetch from the machine has succeeded
	source      bool            // a copy from the machine was attempted
	losses      int             // consecutive copies that lost their connection without progress
	cutVersions map[uint64]bool // the Dir.Newest of each Fetch that lost its connection

	// logs has the error of each FetchLogs or FetchRest that has ended, by Dir.Node. It is "" after a success.
	logs map[string]string
	// early is true for those of these copies that began while a process used the directory.
	early map[string]bool
}

type machine struct {
	Machine
	*memory
	unidentified bool // one of its sibling directories may turn out to be its own, so it gets no orders yet
	stale        bool // its state is older than that of the client
}

func (m *machine) up() bool   { return m.Link == Up }
func (m *machine) busy() bool { return m.task.Verb != 0 }

// isStuckWith reports whether a machine has received an order, but its node does not follow it.
func (m *machine) isStuckWith(order Verb) bool { return m.Obeys == order && m.Stuck != "" }

// New returns the state of a command that begins to connect to its machines.
func New(now time.Time, cfg Config) *State {
	return &State{cfg: cfg, began: now, memory: map[string]*memory{}, said: map[string]bool{}}
}

// Seeded is like Config.Seeded, but includes what the command has seen.
func (s *State) Seeded() bool { return s.cfg.Seeded }

// Training reports whether the goal is still Train.
func (s *State) Training() bool { return s.cfg.Goal == Train }

// Interrupt changes the goal from Train to Collect.
func (s *State) Interrupt() {
	s.mayResume = false
	if !s.Training() {
		return
	}
	s.cfg.Goal = Collect
	for _, m := range s.memory { // a copy from a retired machine gets a second attempt
		maps.DeleteFunc(m.logs, func(_, failure string) bool { return failure != "" })
	}
}

// Next returns what to do now. The caller calls it after each change of a machine, and several times a second, until
// it returns Remove or Leave.
func (s *State) Next(now time.Time, local Local, machines []Machine) []Action {
	s.observe(now, local, machines)
	switch s.cfg.Goal {
	case Signal:
		s.signal()
	case Copy:
		s.copy()
	default:
		s.identify()
		if s.Training() {
			s.train()
		}
		if !s.Training() {
			s.collect()
		}
	}
	actions := s.actions
	s.actions = nil
	return actions
}

func (s *State) observe(now time.Time, local Local, machines []Machine) {
	s.now, s.local, s.machines = now, local, nil
	for _, seen := range machines {
		if s.memory[seen.Name] == nil {
			s.memory[seen.Name] = &memory{
				unfetchable: map[Dir]bool{},
				cutVersions: map[uint64]bool{},
				logs:        map[string]string{},
				early:       map[string]bool{},
			}
		}
		m := &machine{Machine: seen, memory: s.memory[seen.Name]}
		m.Unlisted = m.Unlisted && !m.aliased
		m.wasIndependent = m.Independent || (m.wasIndependent && m.Phase == Running)
		m.stale = m.Own.Newest < local.Version && m.Step < local.Step
		if m.up() {
			m.upAt = now
		} else {
			m.order = 0 // the next connection may lead to another computer
		}
		if !m.Seeking {
			m.seeking = time.Time{}
		} else if m.seeking.IsZero() {
			m.seeking = now
		}
		s.cfg.Seeded = s.cfg.Seeded || m.Seeded || m.Independent || m.Own.Newest > 0
		s.machines = append(s.machines, m)
	}
}

// Done reports the end of a task. The next call of Next must describe the machine as it is after the task.
func (s *State) Done(task Action, o Outcome) {
	m := &machine{Machine: Machine{Name: task.Machine}, memory: s.memory[task.Machine]}
	m.task = Action{}
	abortedByStop := task.Verb == Seed && !s.Training()
	switch {
	case task.Verb == Fetch || task.Verb == FetchLogs || task.Verb == FetchRest:
		s.fetched(m, task, o)
	case task.Verb == Seed && o.Error == "":
		m.outdated = m.outdated && !m.getsTrials
	case o.Error != "" && !o.Lost && !abortedByStop:
		s.drop(m, o.Error)
	}
}

func (s *State) do(a Action) { s.actions = append(s.actions, a) }

// start begins a task on a machine that is not busy.
func (s *State) start(verb Verb, m *machine, d Dir) {
	m.task = Action{Verb: verb, Machine: m.Name, Dir: d}
	s.do(m.task)
}

// give gives an order, unless the machine already has it.
func (s *State) give(order Verb, m *machine) {
	if m.order != order {
		m.order = order
		s.do(Action{Verb: order, Machine: m.Name})
		if order == Run {
			clear(m.logs) // they grow again
		}
	}
}

// once shows a text with Say or Warn, unless the command has shown it before.
func (s *State) once(verb Verb, text string) {
	if !s.said[text] {
		s.said[text] = true
		s.do(Action{Verb: verb, Text: text})
	}
}

func (s *State) filter(is func(*machine) bool) []*machine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return !is(m) })
}

// find returns the first machine that satisfies a condition, or nil.
func (s *State) find(is func(*machine) bool) *machine {
	if i := slices.IndexFunc(s.machines, is); i >= 0 {
		return s.machines[i]
	}
	return nil
}

func (s *State) any(is func(*machine) bool) bool { return s.find(is) != nil }

// names lists machines for a message.
func names(machines []*machine) string {
	var all []string
	for _, m := range machines {
		all = append(all, m.Name)
	}
	return strings.Join(all, ", ")
}
