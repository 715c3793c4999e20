# Other services of this file reach etcd at http://etcd:2379. See docs/guides/containers.md.
services:
  etcd:
    image: localhost/cetcd-etcd:0.8.0
    environment:
      # Turns container mode on. It must be the name of this service.
      CETCD_CONTAINER_NAME: etcd
      # Every container in this network has full access. For a password, remove this and set CETCD_ROOT_PASSWORD.
      # That also works later, but cannot be undone.
      CETCD_CONTAINER_CLIENT_AUTH: none
    # Docker creates the two folders below for root.
    user: "0:0"
    volumes:
      - cetcd-data:/var/lib/cetcd
      # These survive `docker compose down -v`. Do not turn them into volumes.
      # They are outside the project's folder, from which `COPY . .` would put them into an image.
      - ~/.cetcd-compose/${COMPOSE_PROJECT_NAME:?}/etcd-backups:/backups
      - ~/.cetcd-compose/${COMPOSE_PROJECT_NAME:?}/etcd-key:/key
    ports:
      # The console. Do not publish 2379: that would open etcd to everybody.
      - 127.0.0.1:8379:8379
    healthcheck:
      test: [CMD, cetcd, serve, --health-check]
      interval: 2s
      timeout: 10s
      retries: 10
      start_period: 10m
    stop_grace_period: 1m
    restart: unless-stopped

volumes:
  cetcd-data:
