package journal

import (
	"bufio"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"path/filepath"
	"slices"

	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train/report"
)

// A job with periods has a run, called a night, for each time that its table has grown. A journal holds one night: a
// node that begins another night rotates its journal. A node that missed a night still has the journal of an earlier
// one, which readers leave out.

// Night describes the run of a job with periods, in its start record.
type Night struct {
	Job     string   `json:"job_sha256"`      // of the canonical job, which all nights share
	Earlier int      `json:"earlier_periods"` // the number of periods before the first epoch
	Scalars []string `json:"scalars"`         // the names of the scores of a period
}

// NightOf returns the Night of a task, or nil if it has no periods.
func NightOf(t *step.Task) *Night {
	if !t.HasPeriods() {
		return nil
	}
	sum := sha256.Sum256(t.Job.Canonical())
	return &Night{Job: hex.EncodeToString(sum[:]), Earlier: t.Night().First, Scalars: t.Scalars()}
}

// isOtherNight reports whether two start records are those of different nights of one job.
func isOtherNight(a, b Record) bool {
	return a.Night != nil && b.Night != nil && a.Night.Job == b.Night.Job && a.Text != b.Text
}

func startOf(t *step.Task) Record {
	return Record{Text: hex.EncodeToString(t.Trajectory[:]), Night: NightOf(t)}
}

// firstStart returns the first start record of a journal, or the zero value if the journal has none.
// It leaves the report of errors and flaws to those who read the whole journal.
func firstStart(path string) Record {
	f, err := files.OpenStored(path)
	if err != nil {
		return Record{}
	}
	defer f.Close() // only read
	lines := bufio.NewScanner(f)
	lines.Buffer(nil, MaxLine)
	for lines.Scan() {
		var r Record
		if decode(lines.Bytes(), &r) == nil && r.T == "start" {
			return r
		}
	}
	return Record{}
}

// latestStart returns the latest of some start records.
func latestStart(all []Record) Record {
	return slices.MaxFunc(append(all, Record{}), func(a, b Record) int { return a.Time.Compare(b.Time) })
}

// BeginsNight reports whether a task is another night of the job whose run started last in a run directory.
func BeginsNight(dir string, t *step.Task) (bool, error) {
	if !t.HasPeriods() {
		return false, nil
	}
	paths, err := Paths(dir)
	var starts []Record
	for _, path := range paths {
		starts = append(starts, firstStart(path))
	}
	return isOtherNight(latestStart(starts), startOf(t)), files.IgnoreMissing(err)
}

// PruneNights removes the journals in a run directory that precede the latest night by more than [rundir.KeptNights].
// It is for the copies from other machines, which get new directories in each night.
func PruneNights(dir string) error {
	paths, err := Paths(dir)
	if err != nil {
		return files.IgnoreMissing(err)
	}
	starts := map[string]Record{}
	for _, path := range paths {
		starts[path] = firstStart(path)
	}
	slices.SortFunc(paths, func(a, b string) int { return starts[b].Time.Compare(starts[a].Time) })
	var kept []string
	for _, path := range paths {
		switch start := starts[path]; {
		case !isOtherNight(starts[paths[0]], start), slices.Contains(kept, start.Text):
		case len(kept) < rundir.KeptNights:
			kept = append(kept, start.Text)
		default:
			err = errors.Join(err, rundir.Dir(filepath.Dir(path)).RemoveJournal())
		}
	}
	return err
}

// IsOfOtherNight reports whether the journal in the directory of a node is that of another night of a task's job.
func IsOfOtherNight(dir string, t *step.Task) bool {
	return t.HasPeriods() && isOtherNight(firstStart(rundir.Dir(dir).Journal()), startOf(t))
}

// nightPaths returns the journals to read among those of the nodes. These are all, except for those of other nights.
// The error wraps ErrReplaced if a journal that was read is no longer among them, or has another night.
func (m *Merger) nightPaths(all []string) (paths []string, err error) {
	if slices.ContainsFunc(m.Sources, func(s *Source) bool { return s.Run != "" && !s.isNight }) {
		return all, nil // the job has no periods
	}
	if m.night != "" {
		all = withEarlier(all)
	}
	starts := make([]Record, len(all))
	for i, path := range all {
		starts[i] = firstStart(path)
	}
	wanted := latestStart(starts)
	if i := slices.IndexFunc(starts, func(r Record) bool { return r.Night != nil && r.Text == m.night }); i >= 0 {
		wanted = starts[i]
	}
	runs := map[string]string{}
	for i, path := range all {
		isOfNight := starts[i].Night != nil && starts[i].Text == wanted.Text
		isRotated := filepath.Base(path) != rundir.JournalName
		if isOfNight || !isRotated && !isOtherNight(starts[i], wanted) {
			paths, runs[path] = append(paths, path), starts[i].Text
		}
	}
	if slices.ContainsFunc(m.Sources, func(s *Source) bool { return s.isNight && runs[s.path] != s.Run }) {
		return nil, ErrReplaced
	}
	return paths, nil
}

// withEarlier adds the paths that the journals of earlier nights can have to those of some journals.
func withEarlier(paths []string) (all []string) {
	for _, path := range paths {
		all = append(append(all, path), rundir.Dir(filepath.Dir(path)).EarlierJournals()...)
	}
	return all
}

// MergePeriods returns the periods of two lists in order. If both have a period, that of later is taken.
func MergePeriods(earlier, later []report.Period) []report.Period {
	all := slices.Concat(later, earlier)
	slices.SortStableFunc(all, func(a, b report.Period) int { return cmp.Compare(a.Number, b.Number) })
	return slices.CompactFunc(all, func(a, b report.Period) bool { return a.Number == b.Number })
}
