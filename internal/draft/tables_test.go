package draft

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/train"
)

// rows returns a table with n rows.
func rows(header string, n int, row func(i int) string) string {
	lines := []string{header}
	for i := range n {
		lines = append(lines, row(i))
	}
	return strings.Join(lines, "\n") + "\n"
}

// draftFor returns the text of the job for a folder of files, and its task with the data that the job itself reads.
func draftFor(t *testing.T, files map[string]string, target string) (string, *train.Task) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	env := dataset.Env{CacheDir: t.TempDir()}
	g, err := dataset.GuessSpec(t.Context(), dir, dataset.Hints{Target: target}, env)
	if err != nil {
		t.Fatal(err)
	}
	data, test, err := g.Open(t.Context(), env)
	if err != nil {
		t.Fatal(err)
	}
	defer dataset.Close(data, test)
	counts, err := dataset.ClassCounts(data)
	if err != nil {
		t.Fatal(err)
	}
	text := fromScratch(subject{Name: "first", Notes: g.Notes, Data: recipe.Data{Spec: g.Spec, Info: data.Info(), Samples: data.Len(), Counts: counts}}).String()
	j, err := job.Parse("job.yaml", []byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	own, ownTest, err := train.OpenData(t.Context(), j, env)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	t.Cleanup(func() { dataset.Close(own, ownTest) })
	task, err := train.NewTask(j, own, ownTest)
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return text, task
}

// sentence returns a text of five words that differs for each i below 343.
func sentence(i int) string { return fmt.Sprintf("the a%d b%d and c%d", i%7, i/7%7, i/49%7) }

func day(i int) string { return time.Date(2024, 1, 1+i, 0, 0, 0, 0, time.UTC).Format(time.DateOnly) }

func TestTheJobForATableUsesEachColumn(t *testing.T) {
	for _, c := range []struct {
		name, header, target string
		row                  func(i int) []any
		want, not            []string
	}{
		{"a text beside numbers", "review,age,label", "", func(i int) []any { return []any{sentence(i), i % 11, i % 2} },
			[]string{"texts: [review]", "num_words: 20 ", "maxlen: 5 ", "concat: {inputs: [from_review, from_table]}",
				"numeric_embedding:", "use_ema: true", "sparse: true", "sparse_optimizer:"}, nil},
		{"two texts", "input,第二,label", "", func(i int) []any { return []any{sentence(i), sentence(3 * i), i % 2} },
			[]string{"texts: [input, 第二]", "concat: {inputs: [from_input, column_2]}"}, []string{"deep"}},
		{"a text and an ID", "id,review,label", "", func(i int) []any { return []any{i, sentence(i), i % 2} },
			[]string{"text_csv:", "Column id is not used", "mask_zero: true"}, nil},
		{"a text without spaces", "text,label", "", func(i int) []any { return []any{"吾輩は猫である名前は" + string(rune('一'+i)), i % 2} },
			[]string{"text_csv:", "char_level: true", "maxlen: 11 "}, nil},
		{"a number for a text", "review,price", "", func(i int) []any { return []any{sentence(i), 1.5 * float64(i)} },
			[]string{"text_csv:", "loss: mean_squared_error", "r2_score"}, nil},
		{"several labels", "text,labels", "", func(i int) []any { return []any{sentence(i), []string{"a", "b", "a;b", "c;a", "b;c"}[i%5]} },
			[]string{`multi_label: ";"`, "units: 3, activation: sigmoid", "loss: binary_crossentropy"}, nil},
		{"lists of labels", "x,labels", "", func(i int) []any { return []any{i % 7, []string{`"[""a""]"`, `"[""b"",""c""]"`}[i%2]} },
			[]string{"multi_label:", "units: 3, activation: sigmoid"}, nil},
		{"classes with a separator in their names", "x,label", "", func(i int) []any { return []any{i % 7, []string{"a|b", "a|c", "d|e"}[i%3]} },
			[]string{"units: 3, activation: softmax"}, []string{"multi_label"}},
		{"binary targets", "text,rude,spam", "rude,spam", func(i int) []any { return []any{sentence(i), i % 2, i / 2 % 2} },
			[]string{"{layer: rude, target: rude, loss: binary_crossentropy", "{layer: spam, target: spam, loss: binary_crossentropy"}, nil},
		{"a number and a class", "x,price (€),kind", "price (€),kind", func(i int) []any { return []any{i % 7, 2.5 * float64(i), []string{"a", "b", "c"}[i%3]} },
			[]string{`{layer: column_1, target: "price (€)", loss: mean_squared_error`, "loss: sparse_categorical_crossentropy"}, nil},
		{"a rare class", "x,label", "", func(i int) []any { return []any{i % 7, []string{"fraud", "ok"}[min(i%10, 1)]} },
			[]string{"positive_class: fraud", "precision, recall, pr_auc"}, nil},
		{"sorted dates", "when,x,y", "", func(i int) []any { return []any{day(-i), i % 7, 0.5 * float64(i%9)} },
			[]string{"split_by_time: when", "trends: [when]"}, nil},
		{"several series", "store_id,when,x,y", "", func(i int) []any { return []any{i / 40, day(i % 40), i % 7, 0.5 * float64(i%9)} },
			[]string{"split_by_time: when"}, nil},
		{"unsorted dates", "born,x,y", "", func(i int) []any { return []any{day(i * 37 % 101), i % 7, 0.5 * float64(i%9)} },
			[]string{"trends: [born]"}, []string{"split_by"}},
		{"repeated IDs", "ward_id,PatientID,x,label", "", func(i int) []any { return []any{i / 6, i / 4, i % 7, i / 4 % 2} },
			[]string{"split_by_group: PatientID"}, nil},
		{"repeated IDs in time order", "day,customer_id,x,label", "", func(i int) []any { return []any{fmt.Sprintf("%d-01-15", 1900+i), i % 25, i % 7, i % 2} },
			[]string{"split_by_time: day", "ignore: [customer_id]"}, []string{"split_by_group"}},
		{"a few subjects", "subject,x,label", "", func(i int) []any { return []any{fmt.Sprint("s", i/10), i % 7, i % 2} },
			[]string{"split_by_group: subject"}, nil},
		{"IDs of categories and rows", "row_id,type_id,x,label", "", func(i int) []any { return []any{i, i % 15, i % 7, i % 2} },
			nil, []string{"split_by"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			table := rows(c.header, 120, func(i int) string {
				return fmt.Sprintf(strings.Repeat(",%v", len(c.row(i)))[1:], c.row(i)...)
			})
			text, _ := draftFor(t, map[string]string{"table.csv": table}, c.target)
			in := func(s string) bool { return strings.Contains(text, s) }
			if len(slices.DeleteFunc(slices.Clone(c.want), in)) > 0 || slices.ContainsFunc(c.not, in) {
				t.Errorf("want %q and not %q in\n%s", c.want, c.not, text)
			}
		})
	}
}

func TestTheJobForSeveralFilesReadsThemAll(t *testing.T) {
	part := rows("x,label", 30, func(i int) string { return fmt.Sprintf("%d,%d", i%7, i%2) })
	text, task := draftFor(t, map[string]string{"train-1.csv": part, "train-2.csv": part, "test.csv": part, "about.txt": "Two columns."}, "")
	if !strings.Contains(text, " 60 samples for training") || strings.Contains(text, "test_split") || task.Test.Len() != 30 {
		t.Errorf("want 60 training samples and the test file in\n%s", text)
	}
}

// One word of each text names its class. A model that averages the padding with the words stays near chance for many epochs.
func TestTheJobForShortTextsLearns(t *testing.T) {
	const seed, classes = 1, 10
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	table := rows("text,label", 300, func(i int) string {
		return fmt.Sprintf("%s topic%d,c%[2]d", sentence(random.IntN(343)), i%classes)
	})
	_, task := draftFor(t, map[string]string{"table.csv": table + strings.Repeat("the ", 200) + "topic0,c0\n"}, "")
	task.Job.Epochs = 12
	fitted, err := train.Fit(t.Context(), task, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if accuracy := fitted.History[len(fitted.History)-1].Validation[1]; accuracy < 0.95 {
		t.Errorf("the validation accuracy is %v, want about 1", accuracy)
	}
}
