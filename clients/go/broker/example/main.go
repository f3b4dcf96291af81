// The example runs an auth service and a profile service, which exchange user.created: example [HOST:PORT[,HOST:PORT...]]
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"time"

	"flotilla.example/clients/go/broker/example/internal/broker"
)

type application struct {
	Broker *broker.Broker
}

func main() {
	var bootstrap []string
	if len(os.Args) > 2 {
		log.Fatal("usage: example [HOST:PORT[,HOST:PORT...]]")
	} else if len(os.Args) == 2 {
		bootstrap = strings.Split(os.Args[1], ",")
	}
	if err := run(bootstrap, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func run(bootstrap []string, output io.Writer) error {
	serviceBroker, err := broker.New(broker.Config{Bootstrap: bootstrap, Token: os.Getenv("FLOTILLA_TOKEN")})
	if err != nil {
		return err
	}
	if err := broker.NewServiceFactory(serviceBroker).CreateAndRegisterServices(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	app := application{Broker: serviceBroker}
	if err := app.Broker.Start(ctx); err != nil {
		return err
	}
	err = app.signUp(ctx, output)
	for serviceType, err := range app.Broker.HealthCheck() {
		if err != nil {
			fmt.Fprintf(output, "%s is unhealthy: %v\n", serviceType, err)
		} else {
			fmt.Fprintf(output, "%s is healthy\n", serviceType)
		}
	}
	if stopErr := app.Broker.Stop(ctx); err == nil {
		err = stopErr
	}
	return err
}

func (app application) signUp(ctx context.Context, output io.Writer) error {
	if authService, exists := app.Broker.GetService(broker.AuthService); exists {
		if authImpl, ok := authService.(*broker.AuthServiceImpl); ok {
			if err := authImpl.SignUp("Ada"); err != nil {
				return err
			}
		}
	}
	profileService, _ := app.Broker.GetService(broker.ProfileService)
	select {
	case user := <-profileService.(*broker.ProfileServiceImpl).Created:
		fmt.Fprintf(output, "created the profile of %s\n", user.Name)
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
