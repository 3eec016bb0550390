package advice

import (
	"slices"
	"testing"
)

func TestAPythonReaderGetsOnlyAdviceThatItCanFollow(t *testing.T) {
	const same = "the same"
	takesFlag := func(name string) bool { return slices.Contains([]string{"bind", "grpc", "no-standby"}, name) }
	for _, c := range []struct{ text, keras, estimator string }{
		// Messages that have no phrase.
		{"it is slow (set speed: 2)", "it is slow", same},
		{"it is slow (it is cold; lower sync.frost)", "it is slow (it is cold)", same},
		{"it is slow; add --turbo, or wait", "it is slow; wait", same},
		{"it is slow: wait, or use --turbo 2. It gets faster", "it is slow: wait. It gets faster", same},
		{"it is slow: raise --turbo, or wait", "it is slow: wait", same},
		{"it is slow (lower max_frost)", "it is slow", same},
		{"it is slow (lower min_lr)", "it is slow (lower min_lr)", "it is slow"},
		{"it is slow; add --no-standby.", `it is slow; add flags=["--no-standby"].`, same},
		{"it is slow; use --machines 4", "it is slow; use machines=4", "it is slow"},
		{"it is old; use --dir 'a b' instead", "it is old; use dir= instead", same},
		{"it is old\n" + To("To fork it", Dlnode("train", "job.yaml"), Dlnode("eval", "a")), "it is old", same},
		{"it is old. " + To("To end it", Dlnode("runs remove", "a").Switch("discard")),
			"it is old. To end it:\n  dlnode runs remove a --discard", same},
		{"class a_b is rare (1 of 9); val_loss rose", "class a_b is rare (1 of 9); val_loss rose", same},
		{`skipped; the first: "set x: 1" is not "the job"`, `skipped; the first: "set x: 1" is not "the job"`, same},
		{"unknown flag: --turbo\nRun 'dlnode train --help' for usage.", "unknown flag: --turbo", same},

		// Messages with phrases.
		{"job.yaml:7: epochs: 0 is not allowed\njob.yaml:9: seed: bad", "epochs: 0 is not allowed\nseed: bad", same},
		{"a can't reach b; open the ports, and repeat the command with --bind :7946 --grpc :7947",
			`a can't reach b; open the ports, and repeat the call with flags=["--bind", ":7946", "--grpc", ":7947"]`,
			same},
		{"run directory /a is in use by dlnode train: stop it, or choose another directory with --dir",
			"run directory /a is in use by another fit: stop it, or choose another directory with dir=", same},
		{"run directory: /a/fit-1", "", same},
		{"b: gossip: Failed fallback TCP ping: timeout 1s: read tcp: i/o timeout", "", same},
		{"still waiting for batch 6 from the program that writes the feed. To continue, start that program again",
			"still waiting for batch 6 from Python", same},
		{"run directory: mkdir /a: read-only file system", "run directory: mkdir /a: read-only file system", same},
		{"training 9 parameters with --threads 2 needs 3 GB (provide more memory, or use a smaller batch.microbatch, " +
			"shorter samples, frozen layers or LoRA; see 'dlnode job show --summary JOB')",
			"training 9 parameters needs 3 GB (provide more memory, or use a smaller batch_size or microbatch, " +
				"shorter samples or frozen layers)",
			"training 9 parameters needs 3 GB (provide more memory)"},
		{"with this job, expect no gain; edit it, or write one with dlnode init DATA --machines 3",
			"with this fit, expect no gain; machines=3 plans the batch for them, which changes the model",
			"with this fit, expect no gain"},
		{"early_stopping has no effect (lower patience, or set restore_best: true)",
			"EarlyStopping has no effect (lower patience, or set restore_best_weights=True)",
			"early_stopping has no effect (lower patience)"},
	} {
		if c.estimator == same {
			c.estimator = c.keras
		}
		for isKeras, want := range map[bool]string{true: c.keras, false: c.estimator} {
			if got := (Python{Keras: isKeras, TakesFlag: takesFlag}).Reword(c.text); got != want {
				t.Errorf("%q, for Keras %v:\n got %q\nwant %q", c.text, isKeras, got, want)
			}
		}
	}
}

func TestAKerasReaderIsToldTheArgumentInsteadOfItsFile(t *testing.T) {
	for file, want := range map[string]string{
		"y1.npy":                        "y: sample 7: bad",
		"../data-1/training/x1.npy":     "x: sample 7: bad",
		`..\data-1\training\x12.npy`:    "input 12 of x: sample 7: bad",
		"../data-1/training/weight.npy": "sample_weight: sample 7: bad",
		"../data-1/validation/y2.npy":   "the validation data: target 2 of y: sample 7: bad",
	} {
		text := "job.yaml:4: data: dataset arrays: " + file + ": row 7: bad"
		if got := (Python{Keras: true}).Reword(text); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}
