package cluster

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Protocol is the version of the protocol between nodes. It increases with every change of what nodes send each other.
// Nodes with different versions reject each other.
const Protocol = 7

// labelPrefix keeps other users of memberlist on the same port out.
const labelPrefix = "dlnode/"

// wireLabel returns the label that all gossip begins with. It is sent in plaintext, so it contains only a hash of the cluster's label.
func wireLabel(label string) string {
	wire := labelPrefix + strconv.Itoa(Protocol) + "/"
	if label != "" {
		hash := sha256.Sum256([]byte(label))
		wire += fmt.Sprintf("%x", hash[:8])
	}
	return wire
}

// Reasons for rejecting a node with a different label.
var (
	errNotDlnode    = errors.New("the peer is not dlnode")
	errOlder        = errors.New("the peer runs an older release of dlnode than this node: use one release on all nodes")
	errNewer        = errors.New("the peer runs a newer release of dlnode than this node: use one release on all nodes")
	errOtherCluster = errors.New("the peer belongs to another run or cluster")
)

// explainLabel returns the reason for rejecting a node with a different label.
func explainLabel(wire string) error {
	rest, ours := strings.CutPrefix(wire, labelPrefix)
	if !ours {
		return errNotDlnode
	}
	version, _, versioned := strings.Cut(rest, "/")
	protocol, err := strconv.Atoi(version)
	switch {
	case !versioned || err != nil || protocol < Protocol: // the first release had no number there
		return errOlder
	case protocol > Protocol:
		return errNewer
	}
	return errOtherCluster
}
