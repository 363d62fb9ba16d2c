kind: Infra
image: this-machine
userData: ""
check: []
