package nft

import (
	"fmt"
	"time"
)

// Op is the operation of a change. The changes of a table are applied in the order of these constants, so that an
// object exists while another refers to it.
type Op uint8

const (
	DeleteTable Op = iota + 1
	CreateTable
	AddCounter
	AddSet
	DeleteElements
	AddElements
	FlushSet
	AddChain
	FlushChain
	AddRules
	DeleteChain
	DeleteSet
	DeleteCounter
)

// Change is one step from the current state to the desired one.
type Change struct {
	Op       Op
	Table    *Table
	Name     string // the name of the counter, set or chain
	Set      *Set
	Chain    *Chain // for elements of a verdict map, the chain that they jump to
	Elements []Element

	Timeout time.Duration // the timeout of the elements, for a dynamic set
}

// String describes the change in one line.
func (c Change) String() string {
	t := fmt.Sprintf("table %s %s", c.Table.Family, c.Table.Name)
	switch c.Op {
	case DeleteTable:
		return t + ": delete"
	case CreateTable:
		return t + ": create"
	case DeleteElements:
		return fmt.Sprintf("%s: set %s: delete %s", t, c.Name, c.elementText())
	case AddElements:
		return fmt.Sprintf("%s: set %s: add %s", t, c.Name, c.elementText())
	case FlushChain:
		return fmt.Sprintf("%s: chain %s: remove its rules", t, c.Name)
	case AddRules:
		return fmt.Sprintf("%s: chain %s: add %d rules", t, c.Name, len(c.Chain.Rules))
	}
	if action, ok := actions[c.Op]; ok {
		return fmt.Sprintf("%s: %s %s", t, action, c.Name)
	}
	return t
}

// actions describes the operations on whole counters, sets and chains.
var actions = map[Op]string{
	AddCounter:    "add counter",
	AddSet:        "add set",
	AddChain:      "add chain",
	FlushSet:      "flush set",
	DeleteCounter: "delete counter",
	DeleteSet:     "delete set",
	DeleteChain:   "delete chain",
}

func (c Change) elementText() string {
	first := c.Set.Key.Text(c.Elements[0])
	if c.Elements[0] == Catchall {
		first = "*"
	}
	if n := len(c.Elements); n > 1 {
		return fmt.Sprintf("%d elements, %s first", n, first)
	}
	return first
}

// Catchall is the element that matches every key. Bulkhead never writes one, but another program may.
var Catchall = Element{Key: "*"}
