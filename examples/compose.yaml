# A Docker Compose project in /srv/app, which runs Redis with a named volume. See docs/recipes.md.
apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: compose
spec:
  private: true
  contracts:
  - name: guest
    state: Requested
    replace: OnChange
    ports:
    - {name: redis, port: 6379}
    data:
      paths: [/srv/app, /var/lib/docker/volumes]
      # This script runs in every new guest. Your backup then replaces what it has put in the paths above,
      # so make later changes to the project in the guest.
      prepare: |
        #!/bin/sh
        set -eu
        export DEBIAN_FRONTEND=noninteractive
        dpkg --configure --pending
        apt-get update
        apt-get install --yes --no-install-recommends docker.io docker-cli docker-compose
        systemctl enable docker
        systemctl restart docker

        install -d -m 700 /srv/app
        cd /srv/app
        echo "PASSWORD=$(openssl rand -hex 16)" >.env
        cat >compose.yaml <<'END'
        services:
          redis:
            image: redis:8
            command: redis-server --appendonly yes --appendfsync always --maxmemory 256mb --requirepass $PASSWORD
            ports: ["6379:6379"]
            volumes: ["data:/data"]
            restart: unless-stopped
        volumes:
          data:
        END
        docker compose pull --policy missing
    # The user data runs after the restore.
    userData: |
      #!/bin/sh
      cd /srv/app && docker compose up --detach
  backups:
  - contract: guest
  checks:
  # Docker accepts connections even if the container does not, so the check waits for an answer.
  - contract: guest
    exec:
      command:
      - bash
      - -ec
      - |
        . /srv/app/.env
        exec 3<>/dev/tcp/127.0.0.1/6379
        printf 'AUTH %s\r\nPING\r\nQUIT\r\n' "$PASSWORD" >&3
        grep -q PONG <&3
    timeoutSeconds: 30
