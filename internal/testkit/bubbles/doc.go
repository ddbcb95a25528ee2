// Package bubbles makes [testing/synctest] safe under the race detector. The tests of each package that uses synctest
// import it for its side effect.
//
// In Go 1.26, the timers of a bubble share one context of the detector, which crashes if two processors run timers at once.
// The tests therefore get one processor. The detector compares the order of accesses, so it still finds races.
package bubbles
