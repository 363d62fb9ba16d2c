# The feed reader Miniflux. Set PASSWORD in a file .env beside this one, and run `kubectl infra deploy`. See docs/compose.md.
name: miniflux
services:
  miniflux:
    image: miniflux/miniflux:2.3.5
    ports: ["80:8080"]
    environment:
      DATABASE_URL: postgres://miniflux:${PASSWORD:?}@db/miniflux?sslmode=disable
      RUN_MIGRATIONS: 1
      CREATE_ADMIN: 1
      ADMIN_USERNAME: admin
      ADMIN_PASSWORD: ${PASSWORD:?}
    healthcheck:
      test: [CMD, /usr/bin/miniflux, -healthcheck, auto]
      interval: 5s
    depends_on:
      db: {condition: service_healthy}
    restart: unless-stopped
  db:
    image: postgres:17
    environment:
      POSTGRES_USER: miniflux
      POSTGRES_PASSWORD: ${PASSWORD:?}
    volumes: ["db:/var/lib/postgresql/data"]
    healthcheck:
      test: [CMD, pg_isready, -h, localhost, -U, miniflux]
      interval: 2s
      start_period: 5m
    restart: unless-stopped
volumes:
  db:
