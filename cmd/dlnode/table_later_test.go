package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/testutil/parquetfile"
)

// This file tests models of tables on later rows, and in later releases.

func TestEveryCommandReadsTheUnitsThatAModelHasInherited(t *testing.T) {
	t.Parallel()
	file, err := parquetfile.Visits(2, 11, 5, 6)
	check(t, err)
	for _, inPlace := range []bool{false, true} {
		s := newTableSession(t)
		writeFile(t, s.dir, "a.parquet", string(file))
		const identity = "data: {csv: {path: a.parquet, target: y, in_place: %v}}\nbatch: 4\noptimizer: {sgd: 1e-9}\n" +
			"model: [dense: {units: 1, kernel_initializer: ones}]\nloss: mean_squared_error\n%s\n"
		s.train("old", fmt.Sprintf(identity, false, "numerics: 10"))
		s.train("new", fmt.Sprintf(identity, inPlace, "weights: runs/old"))
		want, _ := s.run("predict", "runs/old", "a.parquet")
		if got, _ := s.run("predict", "runs/new", "a.parquet"); got != want {
			t.Errorf("got the predictions %s, want %s", got, want)
		}
		for _, data := range []string{"--on=a.parquet", "--split=train"} {
			out, errs := s.run("eval", "runs/new", data, "--records", "all")
			if !strings.Contains(out+errs, "mean of y: observed 6, mean prediction 6\n") {
				t.Errorf("%s, in place %v: got %s%s", data, inPlace, out, errs)
			}
		}
	}
}

func TestRowsThatAreEqualByChanceAreNotCalledTrained(t *testing.T) {
	t.Parallel()
	s, random := newTableSession(t), rand.New(rand.NewPCG(1, 2))
	customers := func(n int) (rows string) {
		for range n {
			calls := random.IntN(6)
			rows += fmt.Sprintf("%d,%d,%v\n", random.IntN(4), calls, random.IntN(7) <= calls)
		}
		return rows
	}
	const header = "plan,calls,left\n"
	const job = "data: {csv: {path: march.csv, target: left}}\nloss: binary_crossentropy\n" +
		"model: [dense: {units: 1, activation: sigmoid}]\n"
	early, late := customers(200), customers(200)
	writeFile(t, s.dir, "march.csv", header+early+late)
	s.train("one", job)
	s.train("other", job+"seed: 7")
	for name, c := range map[string]struct{ rows, want string }{
		"fewer":     {customers(100), "count as new"},
		"more":      {customers(500), "count as new"},
		"reordered": {late + early, "was trained on 400 of these 400"},
		"grown":     {early + late + customers(100), "was trained on 400 of these 500"},
		"doubled":   {customers(400) + early + late, "was trained on 400 of these 800"},
		"begun":     {early, "was trained on 200 of these 200"},
	} {
		_, said := s.run("eval", "runs/one", "--on", writeFile(t, s.dir, name+".csv", header+c.rows))
		if !strings.Contains(said, c.want) || strings.Contains(said, "optimistic") == (c.want == "count as new") {
			t.Errorf("%s: got %s, want %q", name, said, c.want)
		}
	}
	out, _ := s.run("eval", "runs/one", "--on", "more.csv", "--against", "runs/other", "--json")
	if !strings.Contains(out, `"records":500`) {
		t.Errorf("the comparison leaves rows out: %s", out)
	}
}
