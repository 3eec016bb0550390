// Package rundir owns the layout of a run directory: the path of each file, the default directory of each command, and the lock. The
// formats belong to the packages that write them.
//
//	runs/NAME/                  a run
//	    .lock                   held by the process that uses the directory
//	    job-file                the absolute path of the job file with which the run was last started
//	    job-as-started.yaml     its content
//	    work-dir                the working directory of that start
//	    nodes.json              the addresses of the running nodes
//	    peers.json              the machines that have joined an unfinished run
//	    machines.json           the hosts or pods of a run that is not yet fetched from them, and its secret
//	    .fetch-lock             held while files are copied from those machines
//	    checkpoints/            FINGERPRINT/VERSION/, and the ledger
//	        epoch-states/       the states after epochs, until another program has read them
//	        feed/               the batches that another program has written, until a checkpoint covers them
//	    curves.svg, curves.png  of a finished run
//	    scores.json             of its final model
//	    legend.json             from a client such as dlnode.keras: how the results are shown
//	    logbook.jsonl           from such a client: the runs and the results of a whole fit, of which this is the first run
//	    logs/node-1.log         standard error of each node of dlnode launch
//	    .nodes/                 where the nodes of a shared run meet
//	    node-1/                 the directory of each node of a launch or a shared run; a single node uses that of the run
//	        journal.jsonl       its steps and events
//	        journal.1.jsonl     with periods, those of the previous night; see KeptNights
//	        about.json          for the live page: the settings and layers,
//	        past.json           the history from before the node joined,
//	        samples.json        and example predictions
//	        train/, validation/ event files for TensorBoard
//	        cached-blocks/      its copy of remote data
//
//	runs/NAME-tune/             a search
//	    search.yaml             the search file with which it was started or resumed
//	    origin.json             what it depends on beside that file
//	    growth.json             while edited ranges replace the earlier ones: the new search
//	    comparison.json         the scores of the best trial beside those of the first
//	    inputs/                 while it is sent to other machines: the initial state of its trials
//	    inputs.json             on such a machine: where its copy of that state and of the data is
//	    trials/007/             the run of a trial
//	        job.yaml
//	        result.json         once the trial has ended or is paused
package rundir

import (
	"fmt"
	"path/filepath"

	"github.com/dlnode/dlnode/internal/sys/files"
)

// The file names that other packages show or recognize. For paths, use the methods of [Dir] and [Search].
const (
	LockName             = ".lock"
	JobPointerName       = "job-file"
	CheckpointsName      = "checkpoints"
	CurvesName           = "curves"
	LedgerName           = "ledger.bin" // in the directory of the checkpoints
	JournalName          = "journal.jsonl"
	SamplesName          = "samples.json"
	TrainEventsName      = "train" // as in Keras' TensorBoard callback
	ValidationEventsName = "validation"
	OriginName           = "origin.json"
	TrialsName           = "trials"
	NodePrefix           = "node-"
)

const (
	jobCopyName      = "job-as-started.yaml"
	workDirName      = "work-dir"
	rosterName       = "nodes.json"
	peersName        = "peers.json"
	machinesName     = "machines.json"
	fetchLockName    = ".fetch-lock"
	scoresName       = "scores.json"
	legendName       = "legend.json"
	logbookName      = "logbook.jsonl"
	logsName         = "logs"
	rendezvousName   = ".nodes"
	aboutName        = "about.json"
	pastName         = "past.json"
	cacheName        = "cached-blocks" // unlike "data", it is unlikely to be a file of the user, as with "--dir ."
	formerEventsName = "tensorboard"
	searchName       = "search.yaml"
	epochStatesName  = "epoch-states"
	feedName         = "feed"
	feedRelayName    = "feed-relay.json"
	inputsName       = "inputs"
)

// Names returns what dlnode writes directly into a run directory, except for plots and the directories of nodes and of TensorBoard.
func Names() []string {
	return append(earlier(JournalName),
		LockName, JobPointerName, jobCopyName, workDirName, rosterName, peersName, machinesName, CheckpointsName, scoresName, logsName, rendezvousName,
		JournalName, aboutName, pastName, SamplesName, cacheName, formerEventsName, fetchLockName, legendName, logbookName,
	)
}

// A Dir is the directory of a run, or of one of its nodes.
type Dir string

func (d Dir) path(name string) string { return filepath.Join(string(d), name) }

// Checkpoints returns the default directory of the checkpoints. All nodes of a run write the same files there.
func (d Dir) Checkpoints() string { return d.path(CheckpointsName) }

// Roster returns the file that lists the running nodes.
func (d Dir) Roster() string { return d.path(rosterName) }

// Peers returns the file in which the first machine of a run remembers the others.
func (d Dir) Peers() string { return d.path(peersName) }

// Machines returns the file that exists while the run is on other machines.
func (d Dir) Machines() string { return d.path(machinesName) }

// FetchLock returns the file that a command locks while it copies from those machines.
func (d Dir) FetchLock() string { return d.path(fetchLockName) }

// Curves returns the plot of the learning curves, without its extension.
func (d Dir) Curves() string { return d.path(CurvesName) }

// Scores returns the file with the scores of the final model.
func (d Dir) Scores() string { return d.path(scoresName) }

// Legend returns the file in which a client says how the results of a run are shown.
func (d Dir) Legend() string { return d.path(legendName) }

// Logbook returns the file in which a client records the course of a fit or a cluster.
func (d Dir) Logbook() string { return d.path(logbookName) }

// Logs returns the directory of the nodes' logs.
func (d Dir) Logs() string { return d.path(logsName) }

// Log returns the log of a node.
func (d Dir) Log(node string) string { return filepath.Join(d.Logs(), node+".log") }

// Rendezvous returns the directory in which the nodes of a shared run meet.
func (d Dir) Rendezvous() string { return d.path(rendezvousName) }

// Node returns the directory of a node.
func (d Dir) Node(name string) Dir { return Dir(d.path(name)) }

// NodeName returns the name of a node of a launch or a shared run. The first has the number 1.
func NodeName(number int) string { return fmt.Sprint(NodePrefix, number) }

// Journal returns the journal of a node.
func (d Dir) Journal() string { return d.path(JournalName) }

// About returns the file that describes the job for the live page.
func (d Dir) About() string { return d.path(aboutName) }

// Past returns the file with the history that a node has copied for its live page.
func (d Dir) Past() string { return d.path(pastName) }

// Samples returns the file with a node's example predictions.
func (d Dir) Samples() string { return d.path(SamplesName) }

// TrainEvents returns the directory of TensorBoard's event files for training.
func (d Dir) TrainEvents() string { return d.path(TrainEventsName) }

// ValidationEvents is like TrainEvents, for validation.
func (d Dir) ValidationEvents() string { return d.path(ValidationEventsName) }

// Cache returns the directory with a node's copy of remote data.
func (d Dir) Cache() string { return d.path(cacheName) }

// FormerCache returns where earlier releases kept the copy of remote data.
func (d Dir) FormerCache() string { return d.path("data") }

// TrialJob returns the job file of a trial.
func (d Dir) TrialJob() string { return d.path("job.yaml") }

// TrialResult returns the result of a trial.
func (d Dir) TrialResult() string { return d.path("result.json") }

// IsTrial reports whether d is the run of a trial in a search.
func (d Dir) IsTrial() bool {
	return files.Exists(d.TrialJob()) && files.Exists(Search(d.path("../..")).File())
}

// A Search is the directory of a hyperparameter search.
type Search Dir

// File returns the search file.
func (s Search) File() string { return Dir(s).path(searchName) }

// Origin returns the file that records what a search depends on besides its search file.
func (s Search) Origin() string { return Dir(s).path(OriginName) }

// Growth returns the file that exists while a search with edited ranges replaces the earlier one.
func (s Search) Growth() string { return Dir(s).path("growth.json") }

// Comparison returns the file with the scores of the best trial and of the first.
func (s Search) Comparison() string { return Dir(s).path("comparison.json") }

// Inputs returns the run directory from which the initial state of the trials is sent to other machines.
func (s Search) Inputs() Dir { return Dir(s).Node(inputsName) }

// InputsFile returns the file that locates a machine's copy of the data and the initial state.
func (s Search) InputsFile() string { return Dir(s).path("inputs.json") }

// Trials returns the parent of the trials' directories, whose names are their numbers.
func (s Search) Trials() string { return Dir(s).path(TrialsName) }

// Trial returns the run directory of a trial.
func (s Search) Trial(number int) Dir { return Dir(s.Trials()).Node(fmt.Sprintf("%03d", number)) }

// StoreOf returns the directory of checkpoints that holds a checkpoint.
func StoreOf(checkpoint string) string { return filepath.Join(checkpoint, "..", "..") }

// EpochStates returns the directory of package outbox in a directory of checkpoints.
func EpochStates(checkpoints string) string { return filepath.Join(checkpoints, epochStatesName) }

// Feed returns the directory of package inbox in a directory of checkpoints.
func Feed(checkpoints string) string { return filepath.Join(checkpoints, feedName) }

// FeedRelay returns the file by which the node of a host finds its client's feed: see inbox.Relay.
func FeedRelay(checkpoints string) string { return filepath.Join(checkpoints, feedRelayName) }

// Around returns a path and its three parents, which reach from RUN/checkpoints/FINGERPRINT/VERSION to RUN.
func Around(path string) []Dir { return withParents(Dir(path), 3) }

// withParents returns d and n levels above it.
func withParents(d Dir, n int) []Dir {
	all := []Dir{d}
	for range n {
		d = Dir(d.path(".."))
		all = append(all, d)
	}
	return all
}

// Of returns the directory of the run or the trial that a checkpoint belongs to, or "" if no such directory has a job
// file.
func Of(checkpoint string) Dir {
	if checkpoint == "" {
		return ""
	}
	for _, d := range Around(checkpoint) {
		if d.IsTrial() || files.Exists(d.path(JobPointerName)) {
			return d
		}
	}
	return ""
}
