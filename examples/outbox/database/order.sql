CREATE TABLE public.orders (
    id UUID PRIMARY KEY,
    product_id VARCHAR(255) NOT NULL,
    quantity INT NOT NULL CHECK (quantity > 0),
    placed_at TIMESTAMP WITH TIME ZONE DEFAULT now() NOT NULL
);
