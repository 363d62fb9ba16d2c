# Miniflux and its PostgreSQL in two guests. Replace app.example.net, and create the Secret first. See examples/README.md.
# It requires a Debian 13 container or virtual machine. The guests of `make run` cannot install packages.
apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: miniflux
spec:
  private: true
  contracts:
  - name: db
    state: Requested
    replace: OnChange
    data:
      paths: [/etc/postgresql, /var/lib/postgresql]
      prepare: |
        #!/bin/sh
        set -eu
        export DEBIAN_FRONTEND=noninteractive
        dpkg --configure --pending
        apt-get update
        apt-get install --yes --no-install-recommends postgresql
        systemctl enable postgresql
        systemctl restart postgresql
        install -D /dev/stdin /etc/infra/secret-changed <<'END'
        #!/bin/sh
        PASSWORD=$(cat /run/secrets/infra/database) runuser -u postgres -- psql --set ON_ERROR_STOP=1 <<'SQL'
        SELECT 'CREATE USER app' WHERE to_regrole('app') IS NULL \gexec
        SELECT 'CREATE DATABASE app OWNER app' WHERE 'app' NOT IN (SELECT datname FROM pg_database) \gexec
        \getenv password PASSWORD
        ALTER USER app PASSWORD :'password';
        SQL
        END
    # In both guests, /etc/infra/secret-changed applies a changed password. bootcmd runs at every start.
    userData: |
      #cloud-config
      bootcmd:
      - until /etc/infra/secret-changed; do sleep 5; done
  - name: web
    state: Requested
    replace: OnChange
    userData: |
      #cloud-config
      write_files:
      - path: /etc/systemd/system/miniflux.service
        content: |
          [Service]
          DynamicUser=yes
          LoadCredential=secret:/run/secrets/infra
          Environment=DATABASE_URL=postgres://app@db.internal/app?sslmode=disable BASE_URL=https://app.example.net
          Environment=RUN_MIGRATIONS=1 CREATE_ADMIN=1 ADMIN_USERNAME=admin ADMIN_PASSWORD_FILE=%d/secret_admin
          ExecStart=sh -c 'PGPASSWORD=`cat %d/secret_database` exec miniflux'
          Restart=always
          RestartSec=5
          [Install]
          WantedBy=multi-user.target
      - path: /etc/infra/secret-changed
        permissions: "0755"
        content: |
          #!/bin/sh
          systemctl restart miniflux
      runcmd:
      - curl -fsSL --retry 5 -o /usr/local/bin/miniflux https://github.com/miniflux/v2/releases/download/2.3.5/miniflux-linux-$(dpkg --print-architecture)
      - chmod +x /usr/local/bin/miniflux
      - systemctl enable --now miniflux
  connections:
  - {from: web, to: db, port: 5432}
  secrets:
  - {contract: db, secretRef: {name: miniflux}}
  - {contract: web, secretRef: {name: miniflux}}
  backups:
  - contract: db
  checks:
  - {contract: db, exec: {command: [sh, -c, '/usr/lib/postgresql/*/bin/pg_isready']}, timeoutSeconds: 30}
  - {contract: web, httpGet: {port: 8080, path: /healthcheck}, timeoutSeconds: 30}
  routes:
  - {host: app.example.net, contract: web, port: 8080, access: Public}
