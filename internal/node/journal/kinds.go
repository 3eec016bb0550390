package journal

import "slices"

// openings are the kinds of events that begin a generation. shared are those that all nodes report
// alike; the others concern the node that reports them.
var (
	openings = []string{"lost", "left", "joined", "link", "view"}
	shared   = append([]string{"pace", "nonfinite", "sums", "skipped", "early stop", "waiting", "fault", "recall", "data", "refused", "standby"}, openings...)
)

// Opening reports whether an event of this kind begins a generation. It is vague if it doesn't say
// why: kind and node are those of the event.
func Opening(kind, node string) (opening, vague bool) {
	vague = kind == "view" || (kind == "lost" || kind == "link") && (node == "" || node == "the ring")
	return slices.Contains(openings, kind), vague
}

// Shared reports whether all nodes report an event of this kind alike, so that it is needed once.
func Shared(kind string) bool { return slices.Contains(shared, kind) }
