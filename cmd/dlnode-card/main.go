//go:build linux

// Command dlnode-card is the child process through which dlnode uses a GPU: see package remote. It is the only program
// that loads NVIDIA's driver.
//
// For tests, the variable DLNODE_EMULATED_GPUS replaces the cards by emulated ones: see emulator.Parse.
package main

import (
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/dlnode/dlnode/internal/compute/ptx/emulator"
	"github.com/dlnode/dlnode/internal/sys/card"
	"github.com/dlnode/dlnode/internal/sys/card/cuda"
	"github.com/dlnode/dlnode/internal/sys/card/remote"
)

func main() {
	log.SetFlags(0)
	// A scheduler signals all processes of a job. dlnode then saves the state from the card, and this process ends
	// with it.
	signal.Ignore(syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGUSR1, syscall.SIGUSR2)
	var driver remote.Driver = nvidia{}
	if list := os.Getenv("DLNODE_EMULATED_GPUS"); list != "" {
		driver = emulated(list)
	}
	if err := remote.Serve(driver); err != nil {
		log.Fatal(err)
	}
}

type nvidia struct{}

func (nvidia) List() ([]card.Info, error) { return cuda.List() }

func (nvidia) Open(number int, window []byte) (card.Device, error) {
	device, err := cuda.Open(number)
	if err != nil {
		return nil, err
	}
	device.Pin(window)
	return device, nil
}

// emulated is a list for emulator.Parse.
type emulated string

func (list emulated) List() (all []card.Info, err error) {
	devices, err := emulator.Parse(string(list))
	for _, device := range devices {
		all = append(all, device.Info())
	}
	return all, err
}

func (list emulated) Open(number int, _ []byte) (card.Device, error) {
	devices, err := emulator.Parse(string(list))
	if err != nil {
		return nil, err
	}
	if number >= len(devices) {
		return nil, fmt.Errorf("there are only %d emulated GPUs", len(devices))
	}
	return devices[number], nil
}
