package checkpoint_test

import (
	"fmt"
	"log"
	"os"

	"github.com/dlnode/dlnode/checkpoint"
)

// Save two states of a run, and load the later one.
func Example() {
	dir, err := os.MkdirTemp("", "checkpoints")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	store, err := checkpoint.Open(checkpoint.OS(), dir)
	if err != nil {
		log.Fatal(err)
	}
	fingerprint := [32]byte{1} // identifies the run
	for _, step := range []uint64{100, 200} {
		_, err := store.Save(&checkpoint.Snapshot{
			Trajectory: fingerprint,
			Transition: step,
			Step:       step,
			Job:        []byte("{}"),
			Meta:       []byte("{}"),
			Model:      []checkpoint.Tensor{{Name: "bias", Shape: []int{2}, Data: []float32{1, float32(step)}}},
		})
		if err != nil {
			log.Fatal(err)
		}
	}
	latest, corrupt, err := store.Latest(fingerprint)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("step", latest.Step, latest.Model[0].Data, "skipped:", len(corrupt))
	// Output: step 200 [1 200] skipped: 0
}
