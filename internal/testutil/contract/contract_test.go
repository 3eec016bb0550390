package contract

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/data/record"
	"github.com/dlnode/dlnode/internal/draft"
	"github.com/dlnode/dlnode/internal/engine/samples"
	"github.com/dlnode/dlnode/internal/engine/task"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/job"
)

// rules are the contract of a kind of data. A rule with a field applies to the kinds that have this field in a job.
var rules = []struct {
	name, field string
	check       func(*contract)
}{
	{"where", "where", (*contract).whereSelectsRecords},
	{"fields", "", (*contract).unusedFieldsAreNamed},
	{"verdicts", "where", (*contract).verdictsAreReported},
	{"encoding", "encoding", (*contract).encodingTakesEffect},
	{"on_broken", "on_broken", (*contract).brokenRecordsFailOrAreReported},
	{"copies", "", (*contract).copiesStayOnOneSide},
	{"stability", "", (*contract).aNewRecordMovesFewOthers},
	{"statistics", "normalize", (*contract).statisticsOmitOnlyTheTestSet},
	{"eval", "", (*contract).evaluationEncodesAlike},
	{"predict", "", (*contract).inferenceEncodesAlike},
	{"packed", "", (*contract).packedDataEncodesAlike},
	{"plan", "on_broken", (*contract).aValidationSetDoesNotChangeThePlan},
	{"once", "", (*contract).dataIsDecodedOnce},
	{"progress", "", (*contract).readingIsAnnounced},
}

// shortFixtures are a table, texts and arrays. The other fixtures are long tests.
var shortFixtures = []string{"csv/numbers", "text_csv/texts", "npz/a directory of arrays", "idx/images"}

func TestEveryKindKeepsTheContract(t *testing.T) {
	t.Parallel()
	for _, f := range allFixtures(t) {
		t.Run(f.kind+"/"+f.name, func(t *testing.T) {
			longtest.Case(t, !slices.Contains(shortFixtures, f.kind+"/"+f.name))
			t.Parallel()
			c := newContract(t, f)
			for _, rule := range rules {
				if f.excepts(rule.name) || rule.field != "" && !fieldOf(c.plain.spec, rule.field).IsValid() {
					continue
				}
				t.Run(rule.name, func(t *testing.T) {
					own := *c
					own.T = t
					rule.check(&own)
				})
			}
		})
	}
}

// allFixtures returns the fixtures of the kinds that read the user's records.
func allFixtures(t *testing.T) (all []fixture) {
	for _, kind := range dataset.Kinds() {
		published := slices.ContainsFunc(dataset.List(), func(e dataset.Entry) bool { return e.Name == kind })
		if !published && kind != "synthetic" && kind != "packed" {
			all = append(all, readFixtures(t, kind)...)
		}
	}
	return all
}

// A contract tests one fixture, with the job that dlnode init writes for it.
type contract struct {
	*testing.T
	fixture
	env   dataset.Env
	job   string  // with $dir for the directory of the files
	plain *opened // the zero variant, without a test set
}

// opened is the data of a job.
type opened struct {
	dir         string
	job         *job.Job
	spec        dataset.Spec
	train, test dataset.Dataset
}

// settings are values for the fields of a spec, by their names in a job. Those that a kind lacks are ignored.
type settings map[string]any

func newContract(t *testing.T, f fixture) *contract {
	c := &contract{T: t, fixture: f, env: dataset.Env{CacheDir: t.TempDir(), Offline: true}, job: f.get("job")}
	if c.job == "" {
		dir := f.write(t, variant{})
		text, _, err := c.init(dir)
		check(t, err)
		c.job = strings.ReplaceAll(text, filepath.ToSlash(dir), "$dir")
	}
	if c.plain = c.open(variant{}, nil); c.plain.spec.Kind() != f.kind {
		t.Fatalf("the data is read as %s:\n%s", c.plain.spec.Kind(), c.job)
	}
	return c
}

// init returns the job that dlnode init writes for the files in dir, and its notes about them.
func (c *contract) init(dir string) (text, notes string, err error) {
	r := c.request()
	r.Opened = func(train dataset.Dataset) { notes = fmt.Sprint(dataset.Notes(train)) }
	text, err = r.ForFiles(c.Context(), filepath.Join(dir, c.get("path")))
	return text, notes, err
}

// request returns what dlnode init asks for.
func (c *contract) request() draft.Request {
	r := draft.Request{
		Name: "a", File: "a.yaml", Machines: 1, Env: c.env, Timer: draft.Timer{Threads: 1},
		Hints:  dataset.Hints{Target: c.get("target"), Task: c.get("task")},
		Notify: func(string) {},
		Opened: func(dataset.Dataset) {},
	}
	if model := c.get("from"); model != "" {
		var err error
		r.From, err = filepath.Abs(filepath.Join("..", "..", "family", "testdata", model))
		check(c.T, err)
	}
	return r
}

// tryOpen writes a variant, and opens it as training does. There is no test set unless the settings ask for one.
func (c *contract) tryOpen(v variant, given settings) (_ *opened, err error) {
	o := &opened{dir: c.write(c.T, v)}
	o.job, err = job.Parse("a.yaml", []byte(strings.ReplaceAll(c.job, "$dir", filepath.ToSlash(o.dir))))
	check(c.T, err)
	all := settings{"test_split": 0.0}
	maps.Copy(all, given)
	for name, value := range all {
		if f := fieldOf(o.job.Data, name); f.IsValid() {
			f.Set(reflect.ValueOf(value))
		}
	}
	if o.train, o.test, err = task.OpenData(c.Context(), o.job, c.env); err != nil {
		return nil, err
	}
	c.closeLater(o.train, o.test)
	o.spec = o.job.Data.(dataset.Spec)
	return o, nil
}

func (c *contract) open(v variant, given settings) *opened {
	c.Helper()
	o, err := c.tryOpen(v, given)
	check(c.T, err)
	return o
}

func (c *contract) closeLater(all ...dataset.Dataset) {
	c.Cleanup(func() { check(c.T, dataset.Close(all...)) })
}

// fieldOf returns the field of a spec with a name in a job, or the zero Value.
func fieldOf(spec any, name string) reflect.Value {
	v := reflect.ValueOf(spec).Elem()
	for _, f := range reflect.VisibleFields(v.Type()) {
		if own, _, _ := strings.Cut(f.Tag.Get("yaml"), ","); own == name {
			return v.FieldByIndex(f.Index)
		}
	}
	return reflect.Value{}
}

// evaluate reads the files of some data as dlnode eval --on does for the model that is trained on them.
func (c *contract) evaluate(o *opened) dataset.Dataset {
	other, err := &dataset.Other{Spec: o.spec, Part: "test", Like: o.train.Info()}, error(nil)
	if !c.excepts("path") {
		other, err = dataset.OtherAt(filepath.Join(o.dir, c.get("path")), "test", o.spec, o.train.Info())
		check(c.T, err)
	}
	d, _, err := dataset.Open(c.Context(), other, task.DataEnv(o.job, c.env))
	check(c.T, err)
	c.closeLater(d)
	return d
}

// read returns the input and the label of each sample as text.
func (c *contract) read(d dataset.Dataset) (xs, ys []string) {
	x, y := make([]float32, d.Info().InputLen()), make([]float32, d.Info().Target)
	for i := range d.Len() {
		_, err := d.Read(i, x, y)
		check(c.T, err)
		xs, ys = append(xs, spell(x)), append(ys, spell(y))
	}
	return xs, ys
}

// spell formats values so that a prefix of them gives a prefix of the text.
func spell[T int32 | float32](values []T) string { return strings.Trim(fmt.Sprint(values), "[]") + " " }

// sameSamples fails unless two datasets have the same samples, in any order.
func (c *contract) sameSamples(got, want dataset.Dataset) {
	c.Helper()
	var sorted [2][]string
	for k, d := range []dataset.Dataset{got, want} {
		xs, ys := c.read(d)
		for i := range xs {
			sorted[k] = append(sorted[k], xs[i]+"→ "+ys[i])
		}
		slices.Sort(sorted[k])
	}
	if !slices.Equal(sorted[0], sorted[1]) {
		c.Errorf("got %d samples, beginning with %q, want %d, beginning with %q", got.Len(), sorted[0][0], want.Len(), sorted[1][0])
	}
}

func (c *contract) keys(d dataset.Dataset) record.List {
	keys, err := dataset.KeysOf(c.Context(), d)
	check(c.T, err)
	return keys
}

// split returns the training, validation and test sets of a job that holds out a fifth twice. A kind without test_split has no test set.
func (c *contract) split(v variant) []dataset.Dataset {
	o := c.open(v, settings{"test_split": 0.2})
	cut := dataset.SplitPoint(o.train, o.train.Len()*4/5|1) // an odd position would divide a pair of copies
	sets := []dataset.Dataset{dataset.Slice(o.train, 0, cut), dataset.Slice(o.train, cut, o.train.Len()), o.test}
	return slices.DeleteFunc(sets, func(d dataset.Dataset) bool { return d == nil })
}

func (c *contract) whereSelectsRecords() {
	o := c.open(variant{verdicts: true}, settings{"where": "ok=1"})
	for use, d := range map[string]dataset.Dataset{"training": o.train, "evaluation": c.evaluate(o)} {
		for i := range d.Len() {
			if !isRight(int(d.ID(i))) {
				c.Errorf("%s has record %d", use, d.ID(i))
			}
		}
		if want := inputs * 4 / 5; d.Len() != want {
			c.Errorf("%s has %d samples, want %d", use, d.Len(), want)
		}
	}
}

func (c *contract) unusedFieldsAreNamed() {
	if !c.mentions("$ok") { // images, arrays and whole files have no fields
		return
	}
	names := func(n dataset.Note) bool {
		return slices.Contains(strings.FieldsFunc(n.Text, func(r rune) bool { return strings.ContainsRune(" ,;:()", r) }), "ok")
	}
	if notes := dataset.Notes(c.plain.train); !slices.ContainsFunc(notes, names) {
		c.Errorf("the field ok is not in the notes %v", notes)
	}
}

// verdictsAreReported checks the kinds that would otherwise learn every record as a right answer.
func (c *contract) verdictsAreReported() {
	const want = "ok has values that look like a verdict"
	if _, notes, err := c.init(c.write(c.T, variant{verdicts: true})); !strings.Contains(fmt.Sprint(notes, err), want) {
		c.Errorf("dlnode init has the notes %s and the error %v, want %q", notes, err, want)
	}
	if notes := fmt.Sprint(dataset.Notes(c.open(variant{verdicts: true}, nil).train)); !strings.Contains(notes, want) {
		c.Errorf("training has the notes %s, want %q", notes, want)
	}
}

func (c *contract) encodingTakesEffect() {
	if !c.hasText() {
		return
	}
	const encoding = "macintosh" // which is never detected
	got, want := c.open(variant{encoding: encoding}, settings{"encoding": encoding}).train, c.plain.train
	c.sameSamples(got, want)
	steps := func(d dataset.Dataset) *dataset.Preprocessing {
		return dataset.PreprocessingOf(d.Info()).WithoutLabels()
	}
	if diff := steps(got).Differences("in "+encoding, "in UTF-8", steps(want)); diff != nil {
		c.Error(diff)
	}
	if !slices.Equal(c.keys(got).Keys, c.keys(want).Keys) {
		c.Error("the records differ from those in UTF-8")
	}
}

func (c *contract) brokenRecordsFailOrAreReported() {
	if _, err := c.tryOpen(variant{broken: true}, settings{"on_broken": "fail"}); err == nil {
		c.Error("an invalid record is accepted")
	}
	o := c.open(variant{broken: true}, settings{"on_broken": "skip"})
	for use, d := range map[string]dataset.Dataset{"training": o.train, "evaluation": c.evaluate(o)} {
		if skipped := dataset.Skipped(d); len(skipped) != 1 || d.Len() != c.plain.train.Len() {
			c.Errorf("%s has %d samples and skips %q, want %d samples and one record", use, d.Len(), skipped, c.plain.train.Len())
		}
	}
}

func (c *contract) copiesStayOnOneSide() {
	setOf, divided := map[string]int{}, 0
	for k, d := range c.split(variant{copies: true}) {
		xs, _ := c.read(d)
		for _, x := range xs {
			if earlier, seen := setOf[x]; seen && earlier != k {
				divided++
			}
			setOf[x] = k
		}
	}
	if divided > 0 || len(setOf) != inputs {
		c.Errorf("%d of %d inputs are in two sets", divided, len(setOf))
	}
}

func (c *contract) aNewRecordMovesFewOthers() {
	before, after := c.split(variant{}), c.split(variant{added: 1})
	for k := range before {
		kept := c.keys(after[k]).Keys
		moved := slices.DeleteFunc(c.keys(before[k]).Keys, func(key record.Key) bool { return slices.Contains(kept, key) })
		if len(moved) > 2 {
			c.Errorf("%d of %d records have left set %d", len(moved), before[k].Len(), k)
		}
	}
}

// statisticsOmitOnlyTheTestSet checks the mean of the first feature. The validation samples count, so that jobs with
// any validation split share their decoded data.
func (c *contract) statisticsOmitOnlyTheTestSet() {
	d := c.open(variant{}, settings{"test_split": 0.2, "normalize": "standard", "scale": 1.0}).train
	if table := d.Info().Preprocess.Table; table != nil && len(table.Pictures)+len(table.Texts) > 0 {
		return // these come first
	}
	x, y := make([]float32, d.Info().InputLen()), make([]float32, d.Info().Target)
	sum := 0.0
	for i := range d.Len() {
		_, err := d.Read(i, x, y)
		check(c.T, err)
		sum += float64(x[0])
	}
	if math.Abs(sum) > 1e-4 {
		c.Errorf("the normalized values of the training and validation samples have the sum %v, want 0", sum)
	}
}

func (c *contract) evaluationEncodesAlike() { c.sameSamples(c.evaluate(c.plain), c.plain.train) }

// inferenceEncodesAlike allows a training sample to continue the input of inference, with an answer or with further texts.
func (c *contract) inferenceEncodesAlike() {
	trained, _ := c.read(c.plain.train)
	steps := dataset.PreprocessingOf(c.plain.train.Info())
	found := map[int]bool{}
	r := samples.Reader{
		Job: &c.plain.job.Maths, Preprocessing: steps, Column: c.get("column"), Decimal: "auto", Note: func(_, _ string) {},
		Use: func(s samples.Sample) error {
			input := spell(s.Prompt)
			if s.Decode != nil {
				x := make([]float32, dataset.Info{Input: s.Shape}.InputLen())
				s.Err = s.Decode(x, nil)
				input = spell(x)
			}
			i := slices.IndexFunc(trained, func(x string) bool { return strings.HasPrefix(x, input) })
			if i < 0 {
				return cmp.Or(s.Err, fmt.Errorf("%sno training sample begins with %s; the first is %s", s.Prefix(), input, trained[0]))
			}
			found[i] = true
			return s.Err
		},
	}
	check(c.T, r.Read(c.Context(), filepath.Join(c.plain.dir, c.get("predict"))))
	if len(found) != inputs {
		c.Errorf("got %d of %d inputs", len(found), inputs)
	}
}

func (c *contract) packedDataEncodesAlike() {
	o, dir := c.plain, filepath.Join(c.TempDir(), "packed")
	env := task.DataEnv(o.job, c.env)
	if o.job.Pretrained != nil {
		env.Fitted = dataset.PreprocessingOf(o.train.Info())
	}
	check(c.T, dataset.Pack(c.Context(), o.spec, env, dir))
	env.Packed = dir
	packed, _, err := dataset.Open(c.Context(), o.spec, env)
	check(c.T, err)
	packed, _, err = task.WithLabels(o.job, packed, nil)
	check(c.T, err)
	c.closeLater(packed)
	c.sameSamples(packed, o.train)
	if packed.Fingerprint() != o.train.Fingerprint() || !reflect.DeepEqual(c.keys(packed), c.keys(o.train)) {
		c.Error("the fingerprint or the keys of the records differ")
	}
	if got, want := dataset.Notes(packed), dataset.Notes(o.train); !slices.Equal(got, want) {
		c.Errorf("got the notes %v, want %v", got, want)
	}
}
