package dataset

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/data/record"
)

// repeatedData has 300 inputs, each in three records. Those of input i have the IDs 3i to 3i+2.
type repeatedData struct {
	header string
	record func(i, form int) string
	spec   func(path string, env *Env) Spec
}

func repeatedKinds(t *testing.T, word func(i int) string) map[string]repeatedData {
	spelled := func(i, form int) string {
		text := "été " + word(i)
		return []string{text, strings.ToUpper(text), strings.ReplaceAll(text, " ", "\u00a0 ")}[form]
	}
	pair := func(i, form int) string {
		if form == 1 {
			return fmt.Sprintf("for %s,%s,1", word(i), spelled(i, form))
		}
		return fmt.Sprintf("%s,for %s,0", spelled(i, form), word(i))
	}
	return map[string]repeatedData{
		"texts": {"text,label\n", func(i, form int) string { return fmt.Sprint(spelled(i, form), ",", form%2) }, func(path string, _ *Env) Spec {
			s := newTextCSV()
			s.Path, s.TestSplit = path, 0.2
			return s
		}},
		"pairs of a cross-encoder": {"a,b,y\n", pair, func(path string, _ *Env) Spec {
			s := newCSV()
			s.Path, s.TestSplit, s.Texts, s.Target = path, 0.2, []string{"a", "b"}, "y"
			return s
		}},
		"scored pairs": {"query,document,y\n", pair, func(path string, env *Env) Spec {
			env.Fitted = tinyEncoder(t, "bert")
			env.Fitted.Preprocess.Prompts = &Prompts{}
			s := newPairs()
			s.Path, s.TestSplit, s.Score, s.MaxLen = path, 0.2, "y", 8
			return s
		}},
		"spans": {"", func(i, form int) string {
			return fmt.Sprintf(`{"text": "%s", "label": [[0, 3, "T%d"]]}`, spelled(i, form), form)
		}, func(path string, env *Env) Spec {
			env.Fitted = tinyEncoder(t, "bert")
			s := newTagged()
			s.Path, s.TestSplit, s.MaxLen = path, 0.2, 8
			return s
		}},
		"chats that begin others": {"", func(i, form int) string {
			turn := `{"role": "user", "content": "%s"}, {"role": "assistant", "content": "good"}`
			return `{"messages": [` + fmt.Sprintf(turn, spelled(i, form)) + strings.Repeat(", "+fmt.Sprintf(turn, "and"), form) + "]}"
		}, func(path string, _ *Env) Spec {
			s := newChats()
			s.Path, s.TestSplit, s.Tokenizer = path, 0.2, chatModel
			return s
		}},
	}
}

// A model that only memorizes answers a held-out record from the training records with its input, and guesses if there are none.
func TestRandomLabelsOfRepeatedRecordsScoreAsChance(t *testing.T) {
	t.Parallel()
	const seed, inputs = 3, 300
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var words []string
	var labels []bool
	for range inputs {
		words, labels = append(words, fmt.Sprintf("w%x", random.Uint64())), append(labels, random.IntN(2) == 0)
	}
	for name, data := range repeatedKinds(t, func(i int) string { return words[i] }) {
		content := data.header
		for id := range 3 * inputs {
			content += data.record(id/3, id%3) + "\n"
		}
		dir := writeTree(t, map[string][]byte{"data.txt": []byte(content)})
		for version, grouped := range map[int]bool{6: false, 7: true} {
			env := Env{CacheDir: t.TempDir(), Numerics: version}
			spec := data.spec(filepath.Join(dir, "data.txt"), &env)
			all, test, err := Open(t.Context(), spec, env)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			cut, seen := SplitPoint(all, all.Len()*4/5+1), map[uint64]bool{}
			for i := range cut {
				seen[record.IDOf(all.ID(i))/3] = true
			}
			var held, leaked, right int
			for _, d := range []Dataset{Slice(all, cut, all.Len()), test} {
				for i := range d.Len() {
					input := record.IDOf(d.ID(i)) / 3
					held++
					if seen[input] {
						leaked++
					}
					if seen[input] || labels[input] {
						right++
					}
				}
			}
			accuracy, share := float64(right)/float64(held), float64(test.Len())/float64(all.Len()+test.Len())
			if (leaked == 0) != grouped || grouped && (accuracy < 0.35 || accuracy > 0.65) || share < 0.19 || share > 0.21 {
				t.Errorf("%s, numerics %d: %d of %d held-out inputs are trained, the accuracy is %.2f, and the test split %.3f", name, version, leaked, held, accuracy, share)
			}
			if err := Close(all, test); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestOnlySmallGroupsOfTextsChangeTheSplit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		row   func(i int) string
		texts []string
		note  string
	}{
		"distinct texts":   {func(i int) string { return fmt.Sprint("text ", i) }, []string{"x"}, ""},
		"a frequent text":  {func(i int) string { return fmt.Sprint("text ", max(i, 29)) }, []string{"x"}, "not kept on one side of a split: 30"},
		"repeated numbers": {func(i int) string { return fmt.Sprint(i/2, ".5") }, nil, ""},
	} {
		content := "x,y\n"
		for i := range 400 {
			content += fmt.Sprintf("%s,%d\n", c.row(i), i%2)
		}
		spec := newCSV()
		spec.Path, spec.Target, spec.Texts, spec.TestSplit = filepath.Join(writeTree(t, map[string][]byte{"t.csv": []byte(content)}), "t.csv"), "y", c.texts, 0.2
		var prints [2][32]byte
		var notes string
		for i := range prints {
			train, test, err := Open(t.Context(), spec, Env{CacheDir: t.TempDir(), Numerics: 6 + i})
			if err != nil {
				t.Fatal(err)
			}
			prints[i], notes = train.Fingerprint(), fmt.Sprint(Notes(train))
			if err := Close(train, test); err != nil {
				t.Error(err)
			}
		}
		if prints[0] != prints[1] || !strings.Contains(notes, c.note) {
			t.Errorf("%s: the training sets of numerics 6 and 7 have the fingerprints %x, and the notes are %s", name, prints, notes)
		}
	}
}

func TestCopiesOfAnImageInATableAreOneGroup(t *testing.T) {
	t.Parallel()
	tree := map[string][]byte{"t.csv": []byte("photo,y\n")}
	for n := range 100 {
		tree["t.csv"] = fmt.Appendf(tree["t.csv"], "p%d.png,%d\n", n, n%2)
		tree[fmt.Sprintf("p%d.png", n)] = asPNG(t, 1, 1, fmt.Sprintf("%02x", n/2))
	}
	spec := newCSV()
	spec.Path, spec.Target, spec.Pictures, spec.Size = filepath.Join(writeTree(t, tree), "t.csv"), "y", []string{"photo"}, []int{1, 1}
	var keys [][]record.Key
	for version, cut := range map[int]int{7: 1, 8: 2} {
		d, _ := opened(t, spec, Env{CacheDir: t.TempDir(), Numerics: version})
		if got := SplitPoint(d, 1); got != cut {
			t.Errorf("numerics %d: the first possible split is at %d, want %d", version, got, cut)
		}
		list, err := KeysOf(t.Context(), d)
		must(t, err)
		keys = append(keys, slices.Sorted(slices.Values(list.Keys)))
	}
	if !slices.Equal(keys[0], keys[1]) {
		t.Error("the keys differ, so a fork would not recognize the records in the ledger of an earlier run")
	}
}

func TestPairsOfAnOversizedGroupGetANote(t *testing.T) {
	t.Parallel()
	kind := repeatedKinds(t, nil)["scored pairs"]
	for rows, want := range map[string]bool{
		"soup %[1]d,soup %[2]d,1\nsoup %[2]d,soup %[1]d,1\n": true,  // a chain through all queries
		"soup,film %[1]d,1\nsoup %[2]d,film,1\n":             false, // the rows of one query stay together, however many they are
	} {
		text, env := kind.header, Env{CacheDir: t.TempDir()}
		for i := range 40 {
			text += fmt.Sprintf(rows, i, i+1)
		}
		path := filepath.Join(t.TempDir(), "pairs.csv")
		if err := os.WriteFile(path, []byte(text), 0o666); err != nil {
			t.Fatal(err)
		}
		spec := kind.spec(path, &env)
		train, test, err := Open(t.Context(), spec, env)
		if err != nil {
			t.Fatal(err)
		}
		defer Close(train, test)
		if notes := fmt.Sprint(Notes(train)); strings.Contains(notes, "not kept on one side of a split") != want {
			t.Errorf("%q: got the notes %s", rows, notes)
		}
	}
}
