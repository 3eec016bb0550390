package sample

import (
	"math"
	"math/rand/v2"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// Search returns a search in progress that prunes weak trials.
func Search() *observe.Search {
	s := &observe.Search{
		Name: "cats-vs-dogs", Objective: "val_accuracy", Maximize: true, Planned: 60,
		Parameters: []string{"optimizer.learning_rate", "model.dropout", "batch.global", "optimizer.name"},
	}
	for i := range 43 {
		s.Trials = append(s.Trials, trial(i, rand.New(rand.NewPCG(uint64(i), 4))))
	}
	return s
}

func trial(i int, r *rand.Rand) observe.Trial {
	narrow := math.Exp(-float64(i) / 18) // later trials are nearer to the best ones
	rate := math.Pow(10, -2.9+1.4*narrow*r.NormFloat64())
	dropout := math.Round(100*min(0.7, max(0, 0.3+0.25*narrow*r.NormFloat64()))) / 100
	optimizer := []string{"adam", "adam", "sgd", "rmsprop"}[r.IntN(4)]
	quality := 0.93 - 0.06*math.Pow(math.Log10(rate)+2.9, 2) - 0.25*math.Pow(dropout-0.3, 2)
	if optimizer == "sgd" {
		quality -= 0.035
	}
	quality = max(0.5, quality+0.008*r.NormFloat64())
	t := observe.Trial{Number: i, State: "complete", Values: map[string]any{
		"optimizer.learning_rate": float64(float32(rate)), "model.dropout": dropout, "batch.global": 32 << r.IntN(3), "optimizer.name": optimizer,
	}}
	epochs := 20
	switch {
	case i >= 41:
		t.State, epochs = "training", 5*(43-i)
	case quality < 0.87 && i > 4:
		t.State, epochs = "stopped", 3+r.IntN(5)
	}
	best := train.Number(0)
	for e := 1; e <= epochs; e++ {
		v := train.Number(quality - (quality-0.5)*math.Exp(-float64(e)*0.35) + 0.006*r.NormFloat64())
		t.Curve, best = append(t.Curve, v), max(best, v)
	}
	t.Score = &best
	return t
}
