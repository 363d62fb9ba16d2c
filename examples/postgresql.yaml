# Debian's PostgreSQL package, with a database and a user that are both named "app". See examples/README.md.
# It requires a Debian 13 container or virtual machine. The guests of `make run` cannot install packages.
apiVersion: socialweb.computer/v1alpha1
kind: Infra
metadata:
  name: postgresql
spec:
  private: true
  contracts:
  - name: guest
    state: Requested
    replace: OnChange
    ports:
    - {name: postgresql, port: 5432}
    data:
      paths: [/etc/postgresql, /var/lib/postgresql]
      # This script runs in every new guest. Your backup then replaces what it has put in the paths above.
      prepare: |
        #!/bin/sh
        set -eu
        export DEBIAN_FRONTEND=noninteractive
        dpkg --configure --pending
        apt-get update
        apt-get install --yes --no-install-recommends postgresql

        cd /etc/postgresql/*/main
        echo "listen_addresses = '*'" >conf.d/listen.conf
        echo 'hostssl app app all scram-sha-256' >>pg_hba.conf
        systemctl enable postgresql
        systemctl restart postgresql

        umask 077
        openssl rand -hex 16 >/etc/postgresql/app.password
        runuser -u postgres -- psql --set ON_ERROR_STOP=1 <<END
        SELECT 'CREATE USER app' WHERE to_regrole('app') IS NULL \gexec
        SELECT 'CREATE DATABASE app OWNER app' WHERE 'app' NOT IN (SELECT datname FROM pg_database) \gexec
        ALTER USER app PASSWORD '$(cat /etc/postgresql/app.password)';
        END
  backups:
  - contract: guest
  checks:
  - contract: guest
    exec: {command: [sh, -c, '/usr/lib/postgresql/*/bin/pg_isready']}
    timeoutSeconds: 30
