package frames

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/column"
	"github.com/dlnode/dlnode/internal/data/match"
	"github.com/dlnode/dlnode/internal/data/source"
	"github.com/dlnode/dlnode/internal/data/split"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/sys/files"
)

const (
	jobFile, tableFile         = "job.yaml", "table.parquet"
	targetColumn, weightColumn = "target", "sample_weight" // a first job recognizes the weights by this name
)

// writeJobs writes a job and its table for each seed, into the subdirectories 0, 1 and so on of r.Path.
//
// The rows are shuffled once, and each table begins at another place in that order. The jobs validate on their last
// rows, so what one holds out, another learns.
func writeJobs(ctx context.Context, r request) (answer reply, err error) {
	roles := []string{targetColumn}
	if r.Weighted {
		roles = append(roles, weightColumn)
	}
	features := len(r.Frame.Columns) - len(roles)
	if features < 1 || len(r.Seeds) == 0 {
		return answer, errors.New("a job needs a feature, a target and a seed")
	}
	answer.Columns = featureNames(r.Frame.Columns[:features])
	for k, name := range slices.Concat(answer.Columns, roles) {
		r.Frame.Columns[k].Name = name
	}
	r.Frame.Columns[features].classes = classNames(r.Labels)
	order := split.Permutation(r.Seeds[0]+1, 0, r.Frame.Rows) // the key 0 would not shuffle
	var text string
	for k, seed := range r.Seeds {
		dir, first := filepath.Join(r.Path, strconv.Itoa(k)), k*len(order)/len(r.Seeds)
		if err := writeTable(ctx, dir, r.Frame, slices.Concat(order[first:], order[:first])); err != nil {
			return answer, err
		}
		if k == 0 {
			if text, answer.Notes, err = firstJob(ctx, r, dir); err != nil {
				return answer, err
			}
		}
		seeded := fmt.Appendf(nil, "%sseed: %d\n", text, seed)
		if err := os.WriteFile(filepath.Join(dir, jobFile), seeded, 0o666); err != nil {
			return answer, err
		}
	}
	return answer, nil
}

// classNames returns the names of some labels in a run and its messages, or nil if two would be equal.
func classNames(labels []string) (names []string) {
	for _, label := range labels {
		if label == "" || label != strings.TrimSpace(label) || strings.ContainsFunc(label, unicode.IsControl) {
			label = strconv.Quote(label)
		}
		names = append(names, label)
	}
	if len(match.Set(names)) < len(names) {
		return nil
	}
	return names
}

func writeTable(ctx context.Context, dir string, f frame, rows []int) error {
	if err := os.Mkdir(dir, files.Private); err != nil {
		return err
	}
	file, err := os.OpenFile(filepath.Join(dir, tableFile), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(f.writeParquet(ctx, file, rows), file.Close())
}

// firstJob returns the job of dlnode init for the table in dir, and its assumptions.
func firstJob(ctx context.Context, r request, dir string) (text string, notes []string, err error) {
	first := draft.Request{
		Name: "estimator", File: jobFile, Machines: 1, Settings: draft.Settings{},
		Hints:  dataset.Hints{Target: targetColumn, Task: r.Task, Frame: true},
		Env:    dataset.Env{Dir: dir, CacheDir: r.Path},
		Timer:  draft.Timer{Threads: 1},
		Notify: func(note string) { notes = append(notes, note) },
		Opened: func(dataset.Dataset) {},
	}
	if r.Epochs > 0 {
		first.Settings[draft.Epochs] = strconv.Itoa(r.Epochs)
	}
	if text, err = first.ForFiles(ctx, tableFile); err == nil {
		text, err = first.Settings.Apply(text)
	}
	return text, notes, err
}

// featureNames returns distinct names that give no column a role, and that a job can use for its inputs. They stay
// close to the user's, since messages show them, and since a name such as user_id tells how to read the column.
func featureNames(columns []series) (names []string) {
	isSeparator := func(r rune) bool { return !unicode.In(r, unicode.Letter, unicode.Mark, unicode.Digit) }
	joined := func(name, by string) string { return strings.Join(strings.FieldsFunc(name, isSeparator), by) }
	key := func(name string) string { return column.Fold(joined(name, "")) }

	taken := map[string]bool{}
	reserved := []string{targetColumn, weightColumn, weightColumn + "s", "table", "ids"}
	for _, name := range slices.Concat(reserved, source.SplitColumns) {
		taken[key(name)] = true
	}
	for _, c := range columns {
		stem := joined(c.Name, "_")
		if strings.IndexFunc(stem, unicode.IsLetter) != 0 {
			stem = "x" + stem
		}
		name := stem
		for n := 2; taken[key(name)]; n++ {
			name = fmt.Sprintf("%s_%d", stem, n)
		}
		names, taken[key(name)] = append(names, name), true
	}
	return names
}
