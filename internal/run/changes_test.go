package run

import (
	"os"
	"testing"

	"github.com/dlnode/dlnode/internal/engine/locate"
)

func TestABaseIsIdentifiedByItsContent(t *testing.T) {
	for version, want := range map[string][3]locate.Match{
		"numerics: 5": {locate.Other, locate.Assumed, locate.Unverified},
		"numerics: 6": {locate.Same, locate.Assumed, locate.Replaced},
	} {
		t.Run(version, func(t *testing.T) {
			w := newFineTuning(t, "bert")
			run := w.task(nil, labeled("known"), pretrained, classLoss, version).Job.Canonical()
			match := func(dir string) locate.Match {
				m, _ := locate.MatchBase(t.Context(), w.At(dir), run, w.loader.Env)
				return m
			}
			w.Must(os.Rename(w.At("model"), w.At("moved")))
			moved, absent := match("moved"), match("model")
			w.Must(os.CopyFS(w.At("model"), os.DirFS("../family/testdata/bert-score")))
			if got := [3]locate.Match{moved, absent, match("model")}; got != want {
				t.Errorf("a moved, an absent and a replaced base give %v, want %v", got, want)
			}
		})
	}
}
