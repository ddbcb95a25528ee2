package main

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
)

// curve maps the number of allowed pairs to the measured ratio of one ruleset.
type curve struct {
	Name   string
	Points map[int]point
}

// point is a ratio with its confidence interval.
type point struct{ Value, Low, High float64 }

// plot draws one panel per title to a PNG file. It must run in the root of the checkout.
func plot(path string, sizes []int, titles []string, panels [][]curve) error {
	path, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	input, err := json.Marshal(map[string]any{"Path": path, "Sizes": sizes, "Titles": titles, "Panels": panels})
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "run", "-C", "test/bench/plot", ".")
	cmd.Stdin, cmd.Stderr = bytes.NewReader(input), os.Stderr
	return cmd.Run()
}
