package runtimes

import (
	"regexp"
	"slices"
	"strings"
)

// nomadLabels returns the labels of the job and group of a Nomad task, or nil. Unless it is configured otherwise, Nomad
// puts them only in the task's environment.
func (i *inspected) nomadLabels() map[string]string {
	if i.Config.Labels["com.hashicorp.nomad.alloc_id"] == "" {
		return nil
	}
	env := map[string]string{}
	for _, entry := range i.Config.Env {
		name, value, _ := strings.Cut(entry, "=")
		env[name] = value
	}
	found, _ := NomadAllocation(env)
	return found.Labels
}

// unnamedImage returns the name of the image of a container that is removed when it ends and was given no name, or "".
func (i *inspected) unnamedImage() string {
	if !i.HostConfig.AutoRemove || !isMadeUp(strings.TrimPrefix(i.Name, "/")) {
		return ""
	}
	return imageName(i.Config.Image)
}

// imageName returns the last part of an image's repository, without its tag or digest.
func imageName(reference string) string {
	name, _, _ := strings.Cut(reference, "@")
	lastPart := name[strings.LastIndexByte(name, '/')+1:]
	name, _, _ = strings.Cut(lastPart, ":")
	return name
}

// madeUpName matches the form of the names that Docker gives to unnamed containers: an adjective, a surname, and a digit
// after a collision. Docker does not record whether a name was given.
var madeUpName = regexp.MustCompile(`^([a-z]+)_[a-z]+[0-9]?$`)

func isMadeUp(name string) bool {
	m := madeUpName.FindStringSubmatch(name)
	return m != nil && slices.Contains(adjectives, m[1])
}

var adjectives = strings.Fields(`
	admiring adoring affectionate agitated amazing angry awesome beautiful blissful bold boring brave busy charming clever
	compassionate competent condescending confident cool cranky crazy dazzling determined distracted dreamy eager ecstatic elastic
	elated elegant eloquent epic exciting fervent festive flamboyant focused friendly frosty funny gallant gifted goofy gracious
	great happy hardcore heuristic hopeful hungry infallible inspiring intelligent interesting jolly jovial keen kind laughing
	loving lucid magical modest musing mystifying naughty nervous nice nifty nostalgic objective optimistic peaceful pedantic
	pensive practical priceless quirky quizzical recursing relaxed reverent romantic sad serene sharp silly sleepy stoic strange
	stupefied suspicious sweet tender thirsty trusting unruffled upbeat vibrant vigilant vigorous wizardly wonderful xenodochial
	youthful zealous zen`)
