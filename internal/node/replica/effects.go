package replica

import (
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/checkpoint"
	"github.com/dlnode/dlnode/internal/data/batches"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/net/view"
	"github.com/dlnode/dlnode/internal/net/wire"
	"github.com/dlnode/dlnode/shard"
	"github.com/dlnode/dlnode/train/report"
)

// Effect is something that a Node wants done: one of the types below or an effect of package view.
type Effect any

// The effects. Those with a View belong to it, and so do the events that answer them.
type (
	// OpenGroup opens the group of a view. GroupDown reports its end.
	OpenGroup struct {
		View *view.View
		Rank int
	}
	// CloseGroup closes the group. A zero cause is an orderly end.
	CloseGroup struct {
		View  view.Name
		Cause view.Cause
	}
	// Compute computes this rank's share of an attempt. Computed answers it. On standby, View is zero.
	Compute struct {
		View    view.Name
		Attempt *step.Attempt
		Range   shard.Range // positions in Attempt.Order
		Params  []float32   // only valid until the answer
		Open    bool        // the all-reduce has started and accepts parts of the sum as they are complete
	}
	// CancelCompute makes a Compute end early. Computed still answers it.
	CancelCompute struct{ View view.Name }
	// Reduce starts an all-reduce. Reduced or GroupDown answers it.
	Reduce struct {
		View   view.Name
		Op     allreduce.Op
		Served bool // joining nodes copy the gradient: Final must report which elements are complete
	}
	// Head gives the header to an all-reduce that was started without one.
	Head struct {
		View   view.Name
		Header []byte
	}
	// Follow asks a donor for a piece of its state or of a log entry. Followed answers it, unless CancelFollow comes
	// first. Several are under way at a time.
	Follow struct {
		Donor   view.Fact
		Number  uint64
		Request wire.FollowRequest
		Silence time.Duration // time limit between two packets of the answer
	}
	// CancelFollow cancels a Follow.
	CancelFollow struct{ Number uint64 }
	// Upload sends some bytes to a member, to measure this node's link. Uploaded answers it.
	Upload struct {
		Addr    string
		Bytes   int
		Timeout time.Duration
	}
	// Save writes a snapshot. Saved answers it.
	Save struct{ Snapshot *checkpoint.Snapshot }
	// Fetch copies the newest checkpoint of another node to the disk, unless From is zero. Fetched answers it.
	Fetch struct{ From view.Fact }
	// Committed reports a state change.
	Committed struct {
		Version    uint64 // version of the state after it
		Kind       step.Kind
		Step       uint64 // after it
		Steps      uint64 // of an update: 1, or those of a round; 0 for other kinds
		Virtual    bool   // its units of work are virtual workers
		Generation uint64
		World      int
		Rank       int
		Range      shard.Range   // this rank's share
		Units      []int         // the units of work in this share; nil if they equal Range
		Repeat     int           // retries before it
		Nonfinite  int           // of these, see Attempt.NonfiniteRetries
		Doubted    int           // of these, see Attempt.FaultRetries
		Samples    uint64        // of all ranks
		Means      []float64     // metrics of the step, as Task.Scalars; for a validation batch, those so far
		Results    []byte        // as in step.Verdict
		Epoch      *report.Epoch // set if it ended or evaluated an epoch
		Took       time.Duration
		Input      step.Input // of this rank
		Digest     uint64     // checksum of the watched block of the state before it
		Applied    bool       // it was an update and was not skipped
		Total, Own uint64     // sums modulo 2^64 of the gradient's integers, of all ranks and of this one

		ValidationBatch uint64 // the number of its last batch within a validation on a feed
	}
	// BaseValidated reports the loss and the metrics of the initial state, in the order of Task.Scalars.
	BaseValidated struct{ Scalars []float64 }
	// EpochEnded reports the state after an epoch, if HostConfig.EpochEnded is set. Its vectors are valid until the next event.
	EpochEnded struct{ State step.EpochState }
	// OfferEpoch calls HostConfig.OfferEpoch. EpochWritten and EpochTaken answer it.
	OfferEpoch struct {
		View     view.Name
		Snapshot *checkpoint.Snapshot
	}
	// CancelOffer cancels the last OfferEpoch.
	CancelOffer struct{}
	// Feed calls Feeder.Batch. Fed answers it, unless CancelFeed comes first. View is zero for a rehearsal.
	Feed struct {
		View     view.Name
		Batch    uint64
		Forecast batches.Forecast
	}
	// FeedParts likewise calls Feeder.Parts, and PartsFed answers it.
	FeedParts struct {
		View  view.Name
		Parts []batches.Part
	}
	// FeedCheckpoint likewise calls Feeder.Checkpoint, and FeedCheckpointed answers it.
	FeedCheckpoint struct {
		View  view.Name
		After uint64
	}
	// CancelFeed cancels the last of these three.
	CancelFeed struct{}
	// Report reports an event.
	Report struct{ Event report.Event }
	// Exit ends the node. It is the last effect.
	Exit struct {
		Err      error
		Finished bool   // the state is final
		Reason   string // human-readable
		Lost     string // names the steps that neither a checkpoint nor another node is known to have; "" for none
	}
)

// Millis converts a duration to milliseconds, for report.Event.
func Millis(t time.Duration) float64 { return float64(t.Microseconds()) / 1000 }
