package compose

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

var (
	argInstruction = regexp.MustCompile(`(?im)^\s*ARG\s+(\w+)=["']?([^"'\s]*)`)
	// imageUse matches FROM, the option from of COPY and of a mount, and the directive syntax.
	imageUse  = regexp.MustCompile(`(?im)(?:^\s*FROM\s+(?:--\S+\s+)*|[-,=]from=|^#\s*syntax\s*=\s*)([^\s,]+)`)
	stageName = regexp.MustCompile(`(?im)^\s*FROM\s.*\sAS\s+(\S+)`)
)

// baseImages returns the images that a Dockerfile appears to use. The result only selects registry credentials and
// orders builds, which does not justify BuildKit's parser as a dependency.
func baseImages(dockerfile []byte, args types.Mapping) (images []string) {
	text, variables, stages := string(dockerfile), types.Mapping{}, []string{"scratch"}
	for _, match := range slices.Backward(argInstruction.FindAllStringSubmatch(text, -1)) {
		variables[match[1]] = match[2]
	}
	maps.Copy(variables, args)
	for _, match := range stageName.FindAllStringSubmatch(text, -1) {
		stages = append(stages, strings.ToLower(match[1]))
	}
	for _, match := range imageUse.FindAllStringSubmatch(text, -1) {
		image, err := template.SubstituteWithOptions(match[1], variables.Resolve, template.WithoutLogging)
		if _, notIndex := strconv.Atoi(image); err == nil && notIndex != nil && !slices.Contains(stages, strings.ToLower(image)) {
			images = append(images, image)
		}
	}
	return images
}
