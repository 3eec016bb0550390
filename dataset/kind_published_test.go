package dataset

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestShakespeareIsEvaluatedWithThePreprocessingOfTheModel(t *testing.T) {
	t.Parallel()
	env, own := Env{CacheDir: t.TempDir()}, newCorpus()
	own.Path = filepath.Join(t.TempDir(), "play.txt")
	if err := os.WriteFile(own.Path, []byte(strings.Repeat("to be, or not to be\n", 50)), 0o666); err != nil {
		t.Fatal(err)
	}
	plays := &TinyShakespeare{*own}
	own.Tokenizer, own.SequenceLength = byByte, 7
	trained, _, err := Open(t.Context(), own, env)
	if err != nil {
		t.Fatal(err)
	}
	defer Close(trained)
	other, _, err := Open(t.Context(), &Other{Spec: plays, Part: "test", Like: trained.Info()}, env)
	if err != nil {
		t.Fatal(err)
	}
	defer Close(other)
	if got := other.Info(); got.Classes != trained.Info().Classes || got.InputLen() != 7 {
		t.Errorf("got %d tokens in sequences of %d", got.Classes, got.InputLen())
	}
}
