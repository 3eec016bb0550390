package bench

import (
	"time"

	"github.com/dlnode/dlnode/allreduce"
	"github.com/dlnode/dlnode/allreduce/rpc"
)

// request is a conductor's request to a worker, as JSON in an envelope. Exactly one field is set.
type request struct {
	Hello   *struct{}       `json:"hello,omitempty"`
	Open    *openRequest    `json:"open,omitempty"`
	Join    *joinRequest    `json:"join,omitempty"`
	Measure *measureRequest `json:"measure,omitempty"`
	Close   *struct{}       `json:"close,omitempty"`
	Link    *linkRequest    `json:"link,omitempty"`
}

// helloReply describes a worker.
type helloReply struct {
	about
	Link farAddr `json:"link"`
}

// openRequest makes a worker a rank of a new world, and makes it listen for the others. It leaves its previous world.
type openRequest struct {
	World  int    `json:"world"`
	Rank   int    `json:"rank"`
	Fence  []byte `json:"fence"`            // random, new for each world
	Unix   bool   `json:"unix,omitempty"`   // also open a socket ring over unix sockets
	Secret []byte `json:"secret,omitempty"` // of the world, for TLS; empty means plain TCP, unless the workers have a secret

	Local rpc.Transport `json:"local"` // fastest transport allowed within a machine
}

// addresses is the answer to an openRequest: where a rank listens.
type addresses struct {
	Group string          `json:"group"`
	Rings map[Kind]string `json:"rings"`
}

// joinRequest has the addresses of all ranks. It is answered after a first, empty op.
type joinRequest struct {
	Ranks []addresses `json:"ranks"`
}

// Kind is what to measure.
type Kind string

// The kinds. Socket rings send the bytes that a ring all-reduce of a float32 vector needs, in as many steps, but add nothing.
const (
	Train Kind = "train" // an op as in training: rounding, header, all-reduce, checks
	Bare  Kind = "bare"  // the all-reduce only
	TCP   Kind = "tcp"   // a socket ring over TCP
	Unix  Kind = "unix"  // a socket ring over unix sockets, on one machine
)

// Kinds lists all kinds.
var Kinds = []Kind{Train, Bare, TCP, Unix}

// measureRequest makes a rank perform ops one after another. All ranks begin at the same time.
type measureRequest struct {
	Kind     Kind `json:"kind"`
	Elements int  `json:"elements"` // of float32
	Warm     int  `json:"warm"`     // ops before the measured ones
	Ops      int  `json:"ops"`

	Algorithm allreduce.Algorithm `json:"algorithm,omitempty"` // for Train and Bare
}

// measured has the results of one rank.
type measured struct {
	Times  []time.Duration `json:"times"`  // of each op
	CPU    time.Duration   `json:"cpu"`    // of the process, for all ops
	Bytes  uint64          `json:"bytes"`  // of payload sent
	Digest uint32          `json:"digest"` // of the result; 0 if there is none
	Over   []rpc.Transport `json:"over"`   // transports of the links

	Used allreduce.Algorithm `json:"used,omitempty"` // by the last op; Auto for a socket ring
}

// linkRequest makes a worker measure the link from another one.
type linkRequest struct {
	Addr   string        `json:"addr"` // of the other worker
	Raw    farAddr       `json:"raw"`  // helloReply.Link of the other worker
	During time.Duration `json:"during"`
}
