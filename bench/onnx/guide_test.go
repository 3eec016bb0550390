package onnx

import (
	"encoding/json"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/bench/internal/harness"
)

// newClicks has known, unseen and missing IDs in several spellings, an unseen category, and a gap in a logged count.
const newClicks = `user_id,ad_id,views,device
17,ad3,5,phone
17.0, ad3 ,5,phone
017,ad4,0,desktop
9007199254740993,größe,900,tv
,ad5,,phone
`

var built = flag.String("dlnode", "", "absolute `path` of the program (default: build it)")

// A guide runs the Python program of the examples beside dlnode.
type guide struct{ dlnode, program string }

func newGuide(t *testing.T) guide {
	if *python == "" {
		t.Skip("needs -python")
	}
	example, err := filepath.Abs("../../examples/onnx/predict.py")
	if err != nil {
		t.Fatal(err)
	}
	program := harness.Program(*built)
	if err := program.Build(t.Context(), "dlnode"); err != nil {
		t.Fatal(err)
	}
	return guide{string(program), example}
}

// compare trains runs/clicks with some arguments, in a directory with some files. The program must then predict for
// new.csv what dlnode predicts for data.
func (g guide) compare(t *testing.T, files map[string]string, data string, train ...string) {
	dir := t.TempDir()
	for file, text := range files {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	linesOf(t, dir, g.dlnode, append([]string{"train", "--threads", "1", "--http", "off"}, train...)...)
	linesOf(t, dir, g.dlnode, "export", "runs/clicks", "clicks.onnx")
	want := linesOf(t, dir, g.dlnode, "predict", "runs/clicks", data, "--json")
	got := linesOf(t, dir, *python, g.program, "clicks.onnx", "new.csv")
	comparePredictions(t, got, want, strings.Count(files["new.csv"], "\n")-1)
}

func TestThePythonProgramForIDsAgreesWithPredict(t *testing.T) {
	g := newGuide(t)
	for name, columns := range map[string]int{"only IDs": 2, "IDs and other columns": 4} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{"clicks.csv": clicks(t, columns), "new.csv": newClicks}
			g.compare(t, files, "new.csv", "clicks.csv", "--epochs", "2")
		})
	}
}

// newLists has repeated, null, empty and unseen elements, an empty and a missing list, and one that is too long.
const newLists = `user_id,seen,tags
17,"[3, 3, 4.0, null]","[""a"", "" b "", """"]"
17,[],
18,"[1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]","[""größe"", ""NA""]"
`

func TestThePythonProgramForListsAgreesWithPredict(t *testing.T) {
	g, table := newGuide(t), "user_id,seen,tags,clicked\n"
	for row := range 600 {
		seen, tags := []int{row % 13, row % 5, row % 11}[:row%4], []string{"a", "b", "NA"}[row%3]
		table += fmt.Sprintf("%d,%v,['%s'],%d\n", row%23, seen, tags, row%3%2|row%4/3)
	}
	g.compare(t, map[string]string{"clicks.csv": table, "new.csv": newLists}, "new.csv", "clicks.csv", "--epochs", "5")
}

// clicks returns a log with a target and the first columns of newClicks.
func clicks(t *testing.T, columns int) string {
	const seed = 1
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	header, _, _ := strings.Cut(newClicks, "\n")
	lines := []string{"clicked," + strings.Join(strings.Split(header, ",")[:columns], ",")}
	for row := range 2000 {
		user, ad, views := random.IntN(50), random.IntN(40), int(math.Exp(2+1.5*random.NormFloat64()))
		device := []string{"phone", "desktop"}[row%2]
		fields := []string{fmt.Sprint(user), fmt.Sprint("ad", ad), fmt.Sprint(views), device}
		if row%10 == 0 {
			fields[2] = ""
		}
		clicked := min(1, (user%2+ad%2+random.IntN(2))/2)
		lines = append(lines, fmt.Sprint(clicked, ",", strings.Join(fields[:columns], ",")))
	}
	return strings.Join(lines, "\n")
}

// linesOf runs a command in dir, and returns the lines of its output.
func linesOf(t *testing.T, dir, program string, args ...string) []string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stderr = dir, t.Output()
	cmd.Env = append(os.Environ(), "DLNODE_DATA="+filepath.Join(dir, "cache"))
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %s: %v", program, args[0], err)
	}
	return strings.Split(strings.TrimSpace(string(out)), "\n")
}

// comparePredictions compares printed outputs with the JSON lines of dlnode predict.
func comparePredictions(t *testing.T, got, want []string, rows int) {
	t.Helper()
	if len(got) != rows || len(want) != rows {
		t.Fatalf("got %d predictions of Python and %d of dlnode, want %d", len(got), len(want), rows)
	}
	for i := range want {
		var predicted struct{ Output [1]float64 }
		if err := json.Unmarshal([]byte(want[i]), &predicted); err != nil {
			t.Fatal(err)
		}
		output, err := strconv.ParseFloat(got[i], 64)
		if err != nil || !(math.Abs(output-predicted.Output[0]) < 1e-5*max(1, math.Abs(output))) {
			t.Errorf("row %d: Python printed %s, and dlnode %s", i+1, got[i], want[i])
		}
	}
}
