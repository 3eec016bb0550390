// Command gpubench checks and times the steps of six networks on the machine's first GPU. `make gpu` runs it.
//
//	gpubench check NETWORK...      two steps on the card and on the CPU must end in the same state
//	gpubench time NETWORK...       the time of a node's steps, and the time before the first
//	gpubench profile NETWORK...    the time of each kernel
//	gpubench rates NETWORK...      times their products with each tile, and prints gpu.DefaultRates as JSON
//	gpubench kernels NETWORK       prints the launches; needs no card
//
// The networks are those of networks.py, as store_steps.py has traced them.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"log"
	"os"

	"github.com/dlnode/dlnode/internal/compute/device/gpu"
	"github.com/dlnode/dlnode/internal/sys/card"
	"github.com/dlnode/dlnode/internal/sys/card/remote"
)

var (
	isWhole   = flag.Bool("whole", false, "take the whole batch as one microbatch")
	ratesFile = flag.String("rates", "", "a file with the output of the command rates, in place of gpu.DefaultRates")
	modules   = flag.String("modules", "", "a directory to which the command kernels writes each kernel's PTX")
)

func main() {
	log.SetFlags(0)
	if len(os.Args) < 2 {
		log.Fatal("usage: gpubench check|time|profile|rates|kernels [flags] [NETWORK...]")
	}
	if err := errors.Join(flag.CommandLine.Parse(os.Args[2:]), run(os.Args[1], flag.Args())); err != nil {
		log.Fatal(err)
	}
}

func run(command string, names []string) error {
	ctx := context.Background()
	if len(names) == 0 {
		names = networks
	}
	if command == "rates" {
		return measureRates(ctx, names)
	}
	do := map[string]func(context.Context, *network) error{
		"check": check, "time": timeSteps, "profile": profile, "kernels": printKernels,
	}[command]
	if do == nil {
		return errors.New("unknown command " + command)
	}
	return forEach(ctx, names, do)
}

func forEach(ctx context.Context, names []string, do func(context.Context, *network) error) error {
	for _, name := range names {
		n, err := openNetwork(ctx, name, *isWhole)
		if err != nil {
			return err
		}
		if err := errors.Join(do(ctx, n), n.close()); err != nil {
			return err
		}
	}
	return nil
}

func withCard(use func(card.Device) error) error {
	c, err := remote.Open(0)
	if err != nil {
		return err
	}
	if !c.Info().IsPinned {
		log.Printf("copies to %v are slow, since the driver cannot pin memory here", c.Info())
	}
	return errors.Join(use(c), c.Close())
}

func tuning() (t gpu.Tuning, err error) {
	if *ratesFile == "" {
		return t, nil
	}
	text, err := os.ReadFile(*ratesFile)
	if err == nil {
		err = json.Unmarshal(text, &t.Rates)
	}
	return t, err
}
