package main

import (
	"context"
	"embed"
	"fmt"
	"maps"
	"os"
	"slices"
)

// netFiles has the networks of ../training as job files.
//
//go:embed nets
var netFiles embed.FS

var netTitles = map[string]string{"mlp": "MLP", "widemlp": "wide MLP", "mnistcnn": "MNIST CNN", "lstm": "LSTM", "characters": "character model"}

// table compares two unscaled nodes with one, for several networks and links.
type table struct {
	nets, modes []string
	links       []rate
	changes     jobFile
}

// netFields are what all networks share. The mode standby and the single node leave sync out.
const netFields = `
batch: {global: 128, microbatch: 64}
sync: {virtual_workers: 2, local_steps: 50}
`

func (t *table) run(ctx context.Context, b *bench) error {
	head, cells := []string{"link, mode"}, map[string][]string{}
	var rows []string
	for _, net := range t.nets {
		f, err := t.job(ctx, net)
		if err != nil {
			return err
		}
		head = append(head, netTitles[net])
		for _, mode := range t.modes {
			for _, link := range t.links {
				row := fmt.Sprintf("%v, %s", link, mode)
				cell, err := b.cell(ctx, model{machines: 2, cores: 1, slow: 1, link: link}, f, mode)
				if err != nil {
					return fmt.Errorf("%s, %s: %w", net, row, err)
				}
				fmt.Fprintf(os.Stderr, "%s, %s: %s\n", net, row, cell)
				if cells[row] = append(cells[row], cell); !slices.Contains(rows, row) {
					rows = append(rows, row)
				}
			}
		}
	}
	fmt.Println("Speed of two unscaled nodes of one thread, against one node without sync")
	printHead(head...)
	for _, row := range rows {
		printRow(append([]string{row}, cells[row]...)...)
	}
	return nil
}

// job returns the job of a network, whose data it has opened once.
func (t *table) job(ctx context.Context, net string) (jobFile, error) {
	text, err := netFiles.ReadFile("nets/" + net + ".yaml")
	if err != nil {
		return nil, err
	}
	f := jobFile{}
	if err := f.Set(string(text) + netFields); err != nil {
		return nil, err
	}
	maps.Copy(f, t.changes)
	_, err = f.without("sync").task(ctx)
	return f, err
}

// cell measures one node and then two, since this computer's speed may change from minute to minute.
func (b *bench) cell(ctx context.Context, m model, f jobFile, mode string) (string, error) {
	one, err := b.alone(ctx, m, f)
	if err != nil {
		return "", err
	}
	if mode == "standby" {
		c, err := b.standby(ctx, m, f.without("sync"))
		if err != nil {
			return "", err
		}
		fmt.Fprintf(os.Stderr, "a step takes %s on one node, %s on two\n", short(one.step), short(c.step))
		return fmt.Sprintf("%.2f (%v)", float64(one.step)/float64(c.step), c), nil
	}
	if mode == "exact" {
		f = f.without("sync")
	}
	two, err := b.measure(ctx, trial{model: m, job: f}, warmUpCluster, 0)
	if err != nil {
		return "", err
	}
	fmt.Fprintf(os.Stderr, "a step takes %s on one node, %s on two\n", short(one.step), short(two.step))
	return fmt.Sprintf("%.2f", float64(one.step)/float64(two.step)), nil
}
