CREATE TABLE public.products (
    id VARCHAR(255) PRIMARY KEY,
    name VARCHAR(255) NOT NULL,
    -- Below 0, more was ordered than is there.
    stock INT NOT NULL
);

-- One row for each event that changed the stock. The primary key prevents that an event changes it twice.
CREATE TABLE public.reservations (
    event_id UUID PRIMARY KEY,
    order_id UUID NOT NULL,
    product_id VARCHAR(255) NOT NULL REFERENCES public.products,
    quantity INT NOT NULL,
    reserved_at TIMESTAMP WITH TIME ZONE DEFAULT now() NOT NULL
);

INSERT INTO public.products (id, name, stock) VALUES
    ('pen', 'Fountain pen', 10000),
    ('ink', 'Bottle of ink', 10000),
    ('paper', 'Writing paper', 10000);
