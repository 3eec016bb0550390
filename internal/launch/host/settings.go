package host

import (
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/internal/launch/runner"
	"github.com/dlnode/dlnode/internal/node/devices"
)

// Settings are the flags of dlnode train that apply to each node. A change restarts the node.
type Settings struct {
	Bind         string        `json:"Bind"` // not yet resolved; by default, a free port on all interfaces
	GRPC         string        `json:"GRPC"` // likewise
	Threads      int           `json:"Threads"`
	WaitForState time.Duration `json:"WaitForState"`
	TensorBoard  bool          `json:"TensorBoard,omitempty"`
	NoStandby    bool          `json:"NoStandby,omitempty"`
	NoScores     bool          `json:"NoScores,omitempty"`
	Workers      int           `json:"Workers,omitempty"` // of a search

	Device devices.Choice `json:"Device,omitempty"`

	AllReduce allreduce.Algorithm `json:"AllReduce,omitempty"` // by its number, which frames have too

	// EpochStates is that of job.Checkpoint. An invitation lacks it, since dlnode join has no reader.
	EpochStates  bool `json:"EpochStates,omitempty"`
	ShortHistory bool `json:"ShortHistory,omitempty"` // likewise
	BatchLogs    bool `json:"BatchLogs,omitempty"`    // likewise that of job.Running
}

// SettingsOf returns the options that a client sends to its machines.
func SettingsOf(o runner.Options) Settings {
	return Settings{
		Bind:         o.Bind,
		GRPC:         o.GRPC,
		Threads:      o.Threads,
		Device:       o.Device,
		WaitForState: o.WaitForState,
		TensorBoard:  o.TensorBoard,
		NoStandby:    o.NoStandby,
		NoScores:     o.NoScores,
		AllReduce:    o.AllReduce,
	}
}

// applyTo returns the options of a machine's process with the settings of its client. It reverses SettingsOf.
func (s Settings) applyTo(o runner.Options) runner.Options {
	o.Bind = s.Bind
	o.GRPC = s.GRPC
	o.Threads = s.Threads
	o.Device = s.Device
	o.WaitForState = s.WaitForState
	o.TensorBoard = s.TensorBoard
	o.NoStandby = s.NoStandby
	o.NoScores = s.NoScores
	o.AllReduce = s.AllReduce
	return o
}
