package evaluate

import (
	"math"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/engine/inference"
	"github.com/dlnode/dlnode/internal/engine/step"
	"github.com/dlnode/dlnode/internal/format/scorecard"
	"github.com/dlnode/dlnode/internal/recipe"
	"github.com/dlnode/dlnode/internal/run"
	"github.com/dlnode/dlnode/job"
)

// writer returns a random model of eight characters, which never ends a text.
func writer(t *testing.T, seed string) *set {
	dir := t.TempDir()
	path := filepath.Join(dir, "text.txt")
	must(t, os.WriteFile(path, []byte("abcdefghhgfedcba"), 0o644))
	j, err := job.Parse("job.yaml", []byte("seed: "+seed+"\ndata: {corpus: {path: '"+path+"', sequence_length: 4}}\n"+
		"model: [embedding: {input_dim: 8, output_dim: 4}, dense: {units: 8, activation: softmax}]\nloss: sparse_categorical_crossentropy"))
	must(t, err)
	task, err := run.Loader{Env: dataset.Env{CacheDir: dir}}.Task(t.Context(), j, nil)
	must(t, err)
	s := &set{task: task, opened: task, data: task.Train}
	t.Cleanup(s.close)
	must(t, s.load(&run.Run{Snapshot: step.Snapshot(task, task.Start())}, 0, nil))
	return s
}

// fakeTeam delivers the answers of the other machines at a certain call of Exchange.
type fakeTeam struct {
	rank, size  int
	after       int // calls
	others, own []scorecard.Answer
}

func (f *fakeTeam) Place() (rank, size int) { return f.rank, f.size }

func (f *fakeTeam) Exchange(own []scorecard.Answer) []scorecard.Answer {
	f.own = append(f.own, own...)
	if f.after--; f.after == -1 {
		return f.others
	}
	return nil
}

func TestATeamGivesTheAnswersOfOneMachine(t *testing.T) {
	t.Parallel()
	models := []*set{writer(t, "1"), writer(t, "2")}
	var requests []recipe.Request
	for i := range 12 { // four prompts have two limits
		requests = append(requests, recipe.Request{Prompt: []int32{int32(i % 8)}, MaxTokens: 1 + i*5%7})
	}
	var want []recipe.Completion
	for _, m := range models {
		for _, r := range requests {
			c, err := inference.CompleteAll(t.Context(), m.predictor(), []inference.Request{{Prompt: r.Prompt, MaxTokens: r.MaxTokens}}, inference.Sampling{}, nil)
			must(t, err)
			want = append(want, recipe.Completion(c[0]))
		}
	}
	generated := func(team *fakeTeam) []scorecard.Answer {
		g := newGenerator(team, nil)
		for _, m := range models {
			for _, r := range requests {
				g.add(m, r)
			}
		}
		must(t, g.run(t.Context()))
		for i, c := range want {
			if got := g.to(models[i/len(requests)], requests[i%len(requests)]); !reflect.DeepEqual(got, c) {
				t.Errorf("rank %d of %d: answer %d is %v, want %v", team.rank, team.size, i, got, c)
			}
		}
		return team.own
	}
	const questions, size = 16, 4
	if own := generated(&fakeTeam{size: 1}); len(own) != questions {
		t.Errorf("one machine has generated %d answers", len(own))
	}
	var shares [size][]scorecard.Answer
	for rank := range size {
		own := generated(&fakeTeam{rank: rank, size: size})
		if len(own) != questions {
			t.Fatalf("rank %d has generated %d answers, although the others are dead", rank, len(own))
		}
		shares[rank] = own[:questions/size]
	}
	unknown := []scorecard.Answer{{Key: "of another release"}}
	if own := generated(&fakeTeam{rank: 1, size: size, others: slices.Concat(shares[0], shares[2], shares[3], unknown)}); len(own) != questions/size {
		t.Errorf("a machine has generated %d answers, although the others have delivered their first ones", len(own))
	}
}

func TestTheShareOfADeadMachineIsDividedEvenly(t *testing.T) {
	t.Parallel()
	const size, dead = 8, 3
	taken := make([]int, size)
	for i := dead; i < 2*size*(size-1); i += size {
		taken[owner(i, 1, size)]++
	}
	if want := []int{2, 2, 2, 0, 2, 2, 2, 2}; !slices.Equal(taken, want) {
		t.Errorf("the ranks take %v, want %v", taken, want)
	}
}

func TestABatchIsAbandonedWhenItsAnswersArrive(t *testing.T) {
	t.Parallel()
	m, endless := writer(t, "1"), recipe.Request{Prompt: []int32{1}, MaxTokens: math.MaxInt32}
	other := newGenerator(nil, nil)
	other.add(m, endless)
	other.prepare()
	g := newGenerator(&fakeTeam{size: 2, after: 1, others: []scorecard.Answer{{Key: other.questions[0].key, Tokens: []int32{7}, Ended: true}}}, nil)
	g.add(m, endless)
	must(t, g.run(t.Context()))
	if got := g.to(m, endless); !got.Ended || g.copied != 1 {
		t.Errorf("the answer is %v, and %d were copied", got, g.copied)
	}
}

func TestTheFinalScoresHaveEnoughRecordsForAVerdict(t *testing.T) {
	t.Parallel()
	s := writer(t, "1")
	few := s.data
	for _, c := range []struct {
		records, want int
		scoring       float64
	}{{3, 3, 1e15}, {300, enoughRecords, 1e15}, {300, recipe.SampledRecords, 1}} {
		var err error
		s.data, err = dataset.NewMemory(few.Info(), nil, make([]float32, 4*c.records), make([]float32, 4*c.records))
		must(t, err)
		if got := s.affordable(cost{training: 2, scoring: c.scoring}, 10); got != c.want {
			t.Errorf("%d of %d records that cost %g are scored, want %d", got, c.records, c.scoring, c.want)
		}
	}
}
