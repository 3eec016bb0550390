package deltalog

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
)

var (
	commitName = regexp.MustCompile(`^(0\d{19})\.json$`)
	// checkpointName matches a checkpoint in one file, a part of one with the number of parts, and one with a UUID.
	checkpointName = regexp.MustCompile(
		`^(0\d{19})\.checkpoint(?:\.\d{10}\.(\d{10})|\.([-0-9a-f]{36}))?\.(?:parquet|json)$`)
)

// A replayPlan lists the files of a log that make up its latest version.
type replayPlan struct {
	version    int64
	checkpoint []string // the files of one checkpoint; may be empty
	commits    []string // the later ones, in order
}

// A checkpointID distinguishes the checkpoints of a log. A version may have several.
type checkpointID struct {
	version int64
	parts   int64
	uuid    string
}

// planReplay selects the latest complete checkpoint and the commits after it. It fails if one of these is absent.
func planReplay(names []string) (replayPlan, error) {
	plan, start := replayPlan{version: -1}, int64(-1)
	commits, checkpoints := map[int64]string{}, map[checkpointID][]string{}
	for _, name := range slices.Sorted(slices.Values(names)) {
		if m := commitName.FindStringSubmatch(name); m != nil {
			plan.version = number(m[1])
			commits[plan.version] = name
		} else if m := checkpointName.FindStringSubmatch(name); m != nil {
			id := checkpointID{number(m[1]), max(1, number(m[2])), m[3]}
			checkpoints[id] = append(checkpoints[id], name)
			plan.version = id.version
			if int64(len(checkpoints[id])) == id.parts {
				plan.checkpoint, start = checkpoints[id], id.version
			}
		}
	}
	if plan.version < 0 {
		return plan, errors.New("its log has no commits")
	}
	for version := start; version < plan.version; version++ {
		name, ok := commits[version+1]
		if !ok {
			return plan, fmt.Errorf("its log lacks %020d.json (copy all of %s)", version+1, Dir)
		}
		plan.commits = append(plan.commits, name)
	}
	return plan, nil
}

// number returns the value of some digits, which is 0 for none and at most math.MaxInt64.
func number(digits string) int64 {
	n, _ := strconv.ParseInt(digits, 10, 64) // it returns these values with its errors
	return n
}
